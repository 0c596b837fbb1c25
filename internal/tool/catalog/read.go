package catalog

// A query is invalid.
var (
	UnknownStatus    = &Code{en: "the status is $1, but must be one of $2", zh: "状态不能是 $1，只能是 $2 之一"}
	NegativeAge      = &Code{en: "the age must not be negative", zh: "时长不能是负数"}
	OtherApplication = &Code{en: "key $1 does not belong to application $2", zh: "幂等键 $1 不属于应用 $2"}
	Digest           = &Code{
		en: "this key was shortened to a digest, but Java-compatible records need the original: pass the topic and the " +
			"full ID",
		zh: "这个幂等键已缩短为摘要，而兼容 Java 的记录需要原值：请给出 Topic 和完整的业务键",
	}
	NoBroker = &Code{en: "admin: Options.Broker is required", zh: "需要先设置 admin.Options.Broker"}
	NoTopics = &Code{
		en: "no consumer of this application reports a topic: set admin.Options.Topics",
		zh: "这个应用的消费者没有上报任何 Topic：请设置 admin.Options.Topics",
	}
	OtherConsumer = &Code{
		en: "the key's application or topic belongs to a different consumer: use that consumer's configuration",
		zh: "这个幂等键的应用或 Topic 属于其他消费者，请使用那个消费者的配置",
	}
)

// A typed ID or key may not be the one that was meant.
var (
	KeyOfTopic   = &Code{en: "'$1' in topic $2", zh: "Topic $2 的“$1”"}
	ImpossibleID = &Code{
		en: "the key setting ($1) cannot produce this ID, so the order has a different key: use the whole ID that the " +
			"setting builds, or copy the key from the log",
		zh: "幂等键配置（$1）不会生成这个业务键，订单用的是另一个键：请按该配置写全业务键，或从日志里复制完整的幂等键",
	}
	ImpossibleInSome = &Code{
		en: "this says nothing about the orders of topics whose key setting cannot produce this ID: $1",
		zh: "以下幂等键配置不会生成这个业务键，所以这个结果不适用于这些 Topic 的订单：$1",
	}
	DoneNotSearched = &Code{
		en: "these topics use a key template, so their done keys were not searched, and need the whole key: $1",
		zh: "以下 Topic 的幂等键由模板生成，没有按字段查找其中已完成的键，请写全业务键再查：$1",
	}
	FailuresUnlisted = &Code{
		en: "the store does not list all dead letters and retrying messages",
		zh: "存储中登记的死信和待重试消息不全",
	}
	DigestsNotSearched = &Code{
		en: "keys that are listed only as hashes could not be searched: $1",
		zh: "有 $1 个键只登记了哈希值，无法按字段查找",
	}
	UnsetID = &Code{
		en: "the ID looks unset, so different orders may share this key: fix the producer, undo nothing, have all but " +
			"the order that ran resent with their IDs, and only then dismiss the dead letters",
		zh: "这个 ID 像是忘了赋值，不同的订单可能共用了这个键：请修正生产者，不要撤销任何操作，" +
			"让生产者带上正确的 ID 重发（已执行的那笔除外），之后再忽略死信",
	}
	MissingTag = &Code{
		en: "the key has no tag, but all known records of its topic have one: add the message's tag, as in $1",
		zh: "这个幂等键没有 Tag，而该 Topic 已知的记录都有 Tag：请补上消息的 Tag，例如 $1",
	}
	UnlessUntagged = &Code{en: "$1; if the message has no tag, $2", zh: "$1；如果消息确实没有 Tag，$2"}
	MatchedAsID    = &Code{
		en: "the text matched a business ID, not a full key",
		zh: "输入的内容匹配到的是业务键，而不是完整的幂等键",
	}
	TreatedAsID = &Code{
		en: "the text was treated as a business ID, because no consumer in this store has the application $1",
		zh: "输入的内容按业务键查询，因为这个存储里没有应用 $1 的消费者",
	}
	KeyAndID = &Code{
		en: "the text matches both a full key and the business ID of $1",
		zh: "输入的内容既是一个完整的幂等键，也是 $1 的业务键",
	}
	Unescaped = &Code{
		en: "nothing matches the text; if it is a full key, escape its ID as the log does: $1",
		zh: "没有匹配的记录；如果输入的是完整的幂等键，请像日志里那样转义业务键：$1",
	}
	RepeatedParameter = &Code{
		en: "the parameter $1 has different values, but takes only one: remove the others from the address",
		zh: "参数 $1 只能有一个值：请从地址里删掉多余的值",
	}
)

// A business key may have more records.
var (
	MoreRecords         = &Code{en: "the ID may have more records", zh: "这个业务键可能还有其他记录"}
	MoreRecordsUnlisted = &Code{
		en: "the ID may have more records, so specify the full key",
		zh: "这个业务键可能还有其他记录，请给出完整的幂等键",
	}
	UnknownTag     = &Code{en: "the tag is unknown", zh: "Tag 未知"}
	TagsUnreported = &Code{
		en: "the consumers have not reported all their tags, so specify the full key",
		zh: "消费者没有上报全部 Tag，请给出完整的幂等键",
	}
	TagsUnlisted = &Code{
		en: "the tags in this store cannot be listed, so specify the full key",
		zh: "这个存储无法列出 Tag，请给出完整的幂等键",
	}
)

// A search for messages is incomplete.
var (
	SearchTimedOut = &Code{
		en: "the search timed out (the broker may be down, slow or holding too many messages)",
		zh: "查找超时，Broker 可能不可用、较慢或消息太多",
	}
	OnlyLatestOfTopic = &Code{
		en: "only the latest $1 messages per queue of $2 were read",
		zh: "$2 的每个队列只读取了最近 $1 条消息",
	}
	TooManyMessages = &Code{en: "more than $1 messages have this key", zh: "这个幂等键的消息超过 $1 条"}
	KeylessMessages = &Code{
		en: "dead letters and retries with no readable key that may belong to this order: $1; the open ones are under " +
			"“Dead letters”",
		tool: "dead letters and retries with no readable key that may belong to this order: $1; for the open dead letters " +
			"among them, see ${dedupctl stuck}",
		zh: "有 $1 条死信和重试消息无法读取业务键，可能属于这个订单；其中待处理的见“死信”页",
	}
	NotCompared = &Code{en: "the fingerprints could not be compared", zh: "无法比较指纹"}
	OnlyListed  = &Code{
		en: "the key is computed by a Go function in your service, so dedupctl can only find failed messages and " +
			"messages named in a record",
		zh:    "业务键由服务里的 Go 函数计算，dedupctl 只能找到失败过的消息和记录里写明的消息",
		setup: true,
	}
)

// Dead letters may be missing.
var (
	QueueNotRead    = &Code{en: "the dead-letter queue was not read", zh: "没有读取死信队列"}
	QueuePartlyRead = &Code{
		en: "the dead-letter queue was not read in full: $1",
		zh: "没有读取死信队列的全部消息：$1",
	}
	OnlyLatest = &Code{
		en: "only the latest $1 messages in each queue were read",
		zh: "每个队列只读取了最近 $1 条消息",
	}
	OtherBroker         = &Code{en: "the broker is configured for another application", zh: "Broker 配置属于其他应用"}
	SeveralApplications = &Code{
		en: "each application has its own dead-letter queue, so select one application's configuration",
		zh: "每个应用有各自的死信队列，请分别使用各自的配置",
	}
	DeadLettersUnlisted = &Code{
		en: "the store's dead-letter list is incomplete (missing up to $1): unlisted messages are shown only if the " +
			"broker still has them",
		zh: "存储里的死信列表不完整（最多缺少 $1 条）：未登记的死信只有在 Broker 仍保留时才会显示",
	}
)

// A list or a selection may be missing retrying keys.
var (
	RecordlessUnlisted = &Code{
		en: "more messages failed than the consumers could list (10,000 for each process), so retrying keys without a " +
			"record may be missing, such as those of a transaction handler: handle the listed ones, and look again after " +
			"the next retry, which lists more; to change an unlisted key, pass it in full",
		zh: "失败的消息太多，消费者无法全部登记（每个进程最多 10,000 条），没有记录的待重试幂等键可能未列出，" +
			"例如事务处理函数的幂等键：请先处理已列出的，其余的会在之后重试时登记；要修改未列出的幂等键，请输入完整的幂等键",
	}
)

// Running or retrying keys may be missing.
var (
	NoReports = &Code{
		en:   "no consumer has reported its running and retrying keys in the last day",
		tool: "no consumer has reported its running and retrying keys in the last day: use ${dedupctl ls}",
		zh:   "最近一天没有消费者上报消费中和待重试的幂等键",
	}
	RunningUnlisted = &Code{
		en:   "$1 has more running keys ($2) with no reported start time",
		tool: "$1 has more running keys ($2) with no reported start time: use ${dedupctl ls} --status running",
		zh:   "$1 还有 $2 个消费中的幂等键没有上报开始时间",
	}
	RetryingUnlisted = &Code{
		en: "more messages failed than the consumers could list",
		tool: "more messages failed than the consumers could list: ${dedupctl ls} --status retrying also lists the " +
			"keys that have a record",
		zh: "失败的消息太多，消费者无法全部登记",
	}
	KeylessRetrying = &Code{
		en: "messages without a key may still be retrying ($1; the last failure was $2 in topic $3, $4 ago): check the " +
			"key setting",
		tool: "messages without a key may still be retrying ($1; the last failure was $2 in topic $3, $4 ago): check the " +
			"key setting; once it is correct, ${dedupctl audit} shows whether they have run",
		zh: "有 $1 条没有业务键的消息可能仍在重试（最近一次失败在 $4 前，Topic 是 $3，错误是 $2）：" +
			"请检查业务键配置",
	}
)

// The lag is not known in full.
var (
	StallUnknown  = &Code{en: "cannot determine whether the backlog is stalled", zh: "无法判断堆积是否停滞"}
	OffsetsUnread = &Code{en: "cannot read the group's offsets", zh: "无法读取消费者组的位点"}
	OffsetPastEnd = &Code{
		en: "the group's offset is past the end of queue $1 of $2",
		zh: "消费者组的位点超过了 $2 的队列 $1 的末尾",
	}
	StalledUnread = &Code{
		en: "an offset in $1 is not advancing, and its message cannot be read: $2",
		zh: "$1 有一个位点没有前进，而且无法读取该位点的消息：$2",
	}
	QueueNotStarted = &Code{
		en: "no message in queue $1 of $2 has started; the consumers are busy with other queues",
		zh: "$2 的队列 $1 还没有消息开始消费，消费者正忙于其他队列",
	}
)

// An audit is rejected or incomplete.
var (
	NoAudit = &Code{
		en: "the audit cannot check a group that consumes over gRPC, because its offsets do not show which messages are " +
			"finished: compare the producer's orders with your own database",
		zh: "通过 gRPC 消费的组无法对账，因为它的位点看不出哪些消息已处理完：请把生产者的订单与业务库比对",
	}
	AuditNeedsApplication = &Code{
		en: "Options.Application is required for an audit",
		zh: "对账需要设置 Options.Application",
	}
	AuditNeedsSince = &Code{
		en: "AuditOptions.Since must be a time in the past",
		zh: "AuditOptions.Since 必须是过去的时间",
	}
	NegativeAuditRate = &Code{en: "AuditOptions.Rate must not be negative", zh: "AuditOptions.Rate 不能是负数"}
	MessagesDeleted   = &Code{
		en: "the broker has deleted messages from $1, possibly within the audited period",
		zh: "Broker 已删除 $1 的部分消息，它们可能在对账时段内",
	}
	MessagesGone    = &Code{en: "messages are gone from the broker: $1", zh: "Broker 上的消息已不存在：$1"}
	TopicNotAudited = &Code{
		en: "topic $1 was not audited: add it to your topics if the consumers still read it",
		zh: "Topic $1 没有参与对账：如果消费者仍在读取它，请把它加入 Topic 列表",
	}
	Compacted = &Code{
		en: "compaction may have removed messages from $1 in the audited period: if the topic is not compacted, grant " +
			"DescribeConfigs on it",
		zh: "日志压缩可能删除了 $1 在对账时段内的消息：如果该 Topic 没有开启压缩，" +
			"请授予 DescribeConfigs 权限",
	}
	EarlierGap = &Code{
		en: "the unaccounted messages in $1 may start before the audited period: rerun the audit with an earlier " +
			"AuditOptions.Since",
		tool: "the unaccounted messages in $1 may start before the audited period: rerun the audit with a longer --since",
		zh:   "$1 中去向不明的消息可能在对账时段之前就已出现：请从更早的时间重新对账",
	}
)
