package catalog

// A change is invalid.
var (
	UnknownAction = &Code{
		en: "the action must be forget, release, mark-done, replay or dismiss",
		zh: "操作只能是 forget、release、mark-done、replay 或 dismiss",
	}
	NoReason = &Code{
		en: "a reason is required for the change log",
		ui: "Enter a reason. It is written to the change log.",
		zh: "请填写操作原因，它会写入变更日志",
	}
	PlaceholderReason = &Code{
		en: "WHY is a placeholder: replace it with your reason, such as 'the bank is back' or a ticket number",
		zh: "WHY 只是占位符，请填写真实的操作原因，例如“银行已恢复”或工单号",
	}
	NoOperator = &Code{en: "the operator's name is required", zh: "缺少操作人"}
	LongReason = &Code{
		en: "the reason and the name must each be a single line of at most 200 characters",
		zh: "操作原因和操作人都只能有一行，且不超过 200 个字符",
	}
	NegativeLimit = &Code{
		en: "rate, depth and retention must not be negative",
		zh: "速率、查找深度和保留时间不能是负数",
	}
	NoTransactions = &Code{
		en:   "Change.EffectsLost cannot be used: this store has no transactions",
		tool: "--lost (Change.EffectsLost) cannot be used: this store has no transactions",
		ui:   "this store has no transactions, so no effects can be lost with its records",
		zh:   "这个存储没有事务，不能按“业务数据已随记录丢失”重放",
	}
	NeedsKey = &Code{
		en: "this action requires a key, not a message",
		zh: "此操作只能针对幂等键，不能针对消息",
	}
)

// The status of a key does not allow a change.
var (
	AlreadyDone = &Code{en: "it is already done", zh: "它已经完成"}
	NotRunning  = &Code{
		en: "no consumer holds the key: its status is $1",
		zh: "没有消费者持有这个幂等键，它的状态是“$1”",
	}
	Running = &Code{
		en: "a consumer is running it: wait for it to finish, or release it first",
		zh: "正在消费中，请等待消费结束或先释放",
	}
	InTransaction = &Code{
		en: "a consumer is running it in a transaction: let it finish, or restart that process",
		zh: "消费者正在事务中执行它：请等待事务结束，或重启该进程",
	}
	HeldByJava = &Code{
		en: "a Java consumer holds the key: wait until its claim expires",
		zh: "它被 Java 消费者持有，请等待租约到期",
	}
	Changed = &Code{
		en: "the record changed in the meantime: check it again",
		zh: "记录已经变化，请刷新后重试",
	}
	Locked = &Code{
		en: "the record changed in the meantime: check it again in $1, because another command is changing it or was " +
			"killed",
		zh:    "记录已经变化：另一个操作正在修改它，或者中途被终止，请在 $1 后重试",
		wraps: Changed,
	}
	DuplicateRuns = &Code{
		en: "the record changed in the meantime: check it again: its done record was removed, and a duplicate is " +
			"running it now",
		zh:    "记录已经变化：已完成的记录已被删除，一条重复消息正在消费，请刷新后确认",
		wraps: Changed,
	}
	NotConsumed = &Code{
		en: "the key has no record, and its application, topic or tag does not match the consumer's: check its spelling",
		zh: "它没有记录，而且应用、Topic 或 Tag 与消费者不符：请检查拼写",
	}
	MayBeWrongStore = &Code{
		en: "$1; if the store is new or was emptied, $2",
		zh: "$1；如果存储是新建的或被清空过，$2",
	}
	NotDead = &Code{
		en: "it was skipped, because another message with its key may be retrying or dead: look up the key",
		zh: "已跳过：同一幂等键可能还有别的消息正在重试或已成为死信，请查询这个幂等键",
	}
	ReplayRetrying = &Code{
		en: "it was skipped, because it is retrying after a replay and can still run: look up the key",
		zh: "已跳过：这条消息已被重放，正在重试，仍有可能执行，请查询这个幂等键",
	}
	NotMarkable = &Code{
		en: "it was skipped, because it is a conflict or has no readable key: dismiss it instead",
		zh: "已跳过：它存在指纹冲突，或者无法读取业务键，请改用“忽略”",
	}
	NotOpen     = &Code{en: "it is not an open dead letter", zh: "它不是待处理的死信"}
	MayStillRun = &Code{
		en: "it may still run, because its replay or a duplicate is running or being retried: use MarkDone to stop " +
			"every message with its key, or wait until it is a dead letter again; if it is blocking a queue, call Unblock " +
			"first",
		tool: "it may still run, because its replay or a duplicate is running or being retried: use mark-done to stop " +
			"every message with its key, or wait until it is a dead letter again; if it is blocking a queue, dead-letter it " +
			"first: see ${dedupctl stuck}",
		ui: "it may still run, because its replay or a duplicate is running or being retried: use mark-done to stop " +
			"every message with its key, or wait until it is a dead letter again; if the overview shows that it is blocking a " +
			"queue, dead-letter it there first",
		zh: "它仍可能执行，因为重放的消息或重复消息正在消费或重试：请标记为已完成，拦下这个幂等键的所有消息，" +
			"或者等它再次成为死信；如果概览页显示它阻塞了队列，请先在那里把它转为死信",
	}
)

// A cache or a shard is in the way.
var (
	LacksLayer = &Code{
		en: "the consumers' Redis cache would still skip this key: pass their layered store to admin.New",
		tool: "the consumers' Redis cache would still skip this key: run dedupctl with their store.layered and " +
			"store.redis settings",
		ui: "the consumers' Redis cache would still skip this key: the web UI must use the same layered store as the " +
			"consumers",
		zh: "消费者的 Redis 缓存仍会把它去重：控制台需要使用与消费者相同的 layeredstore",
	}
	InMemoryCache = &Code{
		en: "the consumers cache done keys in memory and would skip this one: forget the key with force, restart the " +
			"consumers, then replay it using the full key",
		zh: "消费者在内存中缓存了已完成的幂等键，仍会把它去重：请强制删除记录，重启消费者，再用完整的幂等键重新执行",
	}
	StillCached = &Code{
		en: "the record was removed, but running consumers may still skip the key: restart them, or wait for " +
			"store.layered.retention to pass",
		zh: "记录已删除，但运行中的消费者仍可能把它去重：请重启消费者，" +
			"或等 store.layered.retention 到期",
	}
	CacheDown    = &Code{en: "the cache in front of the store is not responding", zh: "存储前面的缓存无响应"}
	WaitForCache = &Code{
		en: "the key is unchanged, because $1; repeat the command once the cache recovers: $2",
		zh: "幂等键未被修改，因为$1；请在缓存恢复后重试：$2",
	}
	UnknownShard = &Code{
		en: "it has no record, so its shard is unknown: to mark it as done, $1",
		zh: "它没有记录，无法确定所在的分库。要标记为已完成，$1",
	}
	SeveralShards = &Code{
		en: "it has records on several shards: it is $1. Check whether the sharding function has changed, then $2",
		zh: "它在多个分库里都有记录：$1。请先确认分库函数是否改过，然后$2",
	}
	InsideService = &Code{
		en: "use the web UI or package admin inside your service, where the key's shard is known; see " +
			"docs/dedupctl.md#inside-your-service",
		zh: "请使用服务内嵌的控制台或 admin 包，它们知道幂等键所在的分库，见 docs/zh/dedupctl.md",
	}
	OnShard    = &Code{en: "$1 on $2", zh: "在 $2 里是“$1”"}
	AndOnShard = &Code{en: "$1, and $2", zh: "$1，$2"}
)

// A change has failed.
var (
	Unlogged = &Code{
		en: "the key is unchanged, because the change log cannot be written",
		zh: "变更日志写入失败，幂等键未被修改",
	}
	Unchanged        = &Code{en: "the key is unchanged: $1", zh: "幂等键未被修改：$1"}
	UnchangedBecause = &Code{en: "the key is unchanged, because $1", zh: "幂等键未被修改，因为$1"}
	Repeat           = &Code{en: "$1; repeat the command with the full key", zh: "$1；请用完整的幂等键再操作一次"}
	Restored         = &Code{
		en: "$1; the key was restored to $2: repeat the command",
		zh: "$1；幂等键已恢复为“$2”，请再操作一次",
	}
	RestoredUnsent = &Code{
		en: "$1; the key was restored to $2: repeat the command, unless the message did run",
		zh: "$1；幂等键已恢复为“$2”，如果消息没有执行，请再操作一次",
	}
	NotRestored = &Code{
		en: "$1; the key may no longer be $2: look it up, then repeat the command with the full key: $3",
		zh: "$1；幂等键可能已经不是“$2”，请先查询，再用完整的幂等键操作一次：$3",
	}
)

// A queue stays blocked.
var (
	OtherQueue = &Code{
		en: "the queue was not returned by this Admin's Blocked method",
		zh: "这个队列不在阻塞列表中",
	}
	StillBlocked = &Code{
		en: "no consumer has confirmed that the queue is unblocked",
		zh: "还没有消费者确认队列已恢复",
	}
	RequestUnsaved = &Code{en: "$1: the request may not have been saved: $2", zh: "$1：请求可能没有保存成功：$2"}
	RequestPending = &Code{
		en: "$1, message $2: $3; the request remains valid for an hour",
		zh: "$1，消息 $2：$3；该请求在一小时内仍然有效",
	}
	NoLongerReported = &Code{
		en: "no running consumer reports the message anymore: either it finished or its queue has no consumer",
		zh: "已没有消费者上报这条消息：它已处理完，或者队列当前没有消费者",
	}
	WaitOrRestart = &Code{en: "$1: wait for it, or restart process $2", zh: "$1：请等待，或重启进程 $2"}
	WaitForOwner  = &Code{
		en:   "$1: wait for it; to see the holder, look up $2",
		tool: "$1: wait for it; to see who holds the key: ${dedupctl get} $2",
		zh:   "$1：请等待；要查看持有者，请查询 $2",
	}
	CheckLog        = &Code{en: "$1: check the log of process $2", zh: "$1：请查看进程 $2 的日志"}
	MarkDoneUseless = &Code{en: "marking it as done would not help", zh: "标记为已完成也无法恢复队列"}
	StaysInQueue    = &Code{
		en:   "$1; message $2 stays in queue $3 ($4): dead-letter it with Unblock",
		tool: "$1; message $2 stays in queue $3 ($4); for the dead-letter command, see ${dedupctl stuck}",
		ui:   "$1; message $2 stays in queue $3 ($4): dead-letter it from the overview",
		zh:   "$1；消息 $2 仍留在队列 $3（$4）：请在概览页把它转为死信",
	}
	TooManyBlocked = &Code{en: "too many messages are blocked to list them all", zh: "阻塞的消息太多，无法全部列出"}
)

// These warnings say why a change may not have the expected effect.
var (
	ShadowStillRuns = &Code{
		en: "Consumers are in shadow mode, so retries and duplicates of a done key still run.",
		zh: "消费者处于影子模式，已完成幂等键的重试和重复消息仍会执行。",
	}
	SkipsUnset = &Code{
		en: "The ID looks unset. Until the record expires or is forgotten, every order with this key is skipped.",
		zh: "这个 ID 像是忘了赋值。在记录过期或被删除之前，带这个键的订单都会被跳过。",
	}
	ClosesOtherOrders = &Code{
		en: "the ID looks unset, so a done key can close or skip different orders; dismiss each dead letter instead",
		zh: "这个 ID 像是忘了赋值，标记完成可能会关闭或跳过其他订单，请改为逐条忽略死信",
	}
	NoFingerprint = &Code{
		en: "A key was marked as done without a fingerprint, because its failed messages differ or cannot be read, or " +
			"the fingerprint setting has changed. Any message with that key is skipped, and is not a conflict.",
		zh: "有幂等键已标记为已完成，但记录里没有指纹：它的失败消息指纹不一致或无法读取，或者指纹配置改过。" +
			"该键的任何消息都会被去重，不会判为冲突。",
	}
	SameStepKey = &Code{
		en: "The idempotency keys stay the same, so a service that has already seen them skips the call, even after a " +
			"refund.",
		zh: "传给下游的幂等键不会改变，下游见过它们就会跳过这次调用，退款之后也是如此。",
	}
	MarkDoneOnShards = &Code{
		en: "On shards, only the web UI or package admin inside your service can mark a key without a record as done; " +
			"see docs/dedupctl.md#inside-your-service.",
		zh: "分库时，没有记录的幂等键只能通过服务内嵌的控制台或 admin 包标记为已完成，" +
			"见 docs/zh/dedupctl.md。",
	}
	LookAlike = &Code{
		en: "A # in an error text hides a value, so two causes can look alike. Check the full texts in the consumer's " +
			"log first.",
		zh: "错误文本中的 # 隐去了具体的值，不同的原因可能看起来一样。请先到消费者的日志里核对完整的错误。",
	}
)

// A confirmation describes the effect of an action.
var (
	ForgetEffect = &Code{
		en: "The records are removed (for done keys, only with force). The next delivery runs, even if the work was " +
			"done.",
		zh: "去重记录会被删除，已完成的记录只有强制执行才会删除。即使业务已经处理过，下一条消息也会再次执行。",
	}
	ReleaseEffect = &Code{
		en: "The next delivery can run immediately. A running handler is canceled, unless it is a wrapped callback, but " +
			"the two may overlap.",
		zh: "释放后，下一条消息可以立即执行。正在运行的处理函数会被取消（用 Wrap 包装的回调除外），但两者可能并发。",
	}
	MarkDoneEffect = &Code{
		en: "The keys are marked as done. Their duplicates are skipped, even if the work never happened.",
		zh: "这些幂等键会被标记为已完成。即使业务从未执行，后续消息也会被去重。",
	}
	ReplayEffect = &Code{
		en: "The messages are sent to this consumer group again. A done key runs again only with force, which reruns " +
			"the whole handler.",
		zh: "消息会经 Broker 重新投递给本消费者组。已完成的幂等键只有强制执行才会再次执行，" +
			"届时整个处理函数都会重做。",
	}
	DismissEffect = &Code{
		en: "The dead letters are removed from the list without running. The messages stay in the dead-letter queue, " +
			"and a new message with the same key still runs.",
		zh: "这些死信会从列表中移除，不会执行。消息仍留在死信队列中，同一业务键的新消息仍会执行。",
	}
	ForgetSteps  = &Code{en: "Finished steps run again.", zh: "已完成的步骤也会重新执行。"}
	ReleaseSteps = &Code{
		en: "Finished steps are kept and do not run again.",
		zh: "已完成的步骤会保留，不再执行。",
	}
	MarkDoneSteps = &Code{
		en: "Saved steps are removed, and the remaining steps do not run.",
		zh: "已保存的步骤会被删除，剩余步骤不再执行。",
	}
	ReplaySteps = &Code{
		en: "A retrying or dead key resumes after its finished steps.",
		zh: "待重试和死信状态的幂等键会跳过已完成的步骤。",
	}
	DismissSteps = &Code{en: "Saved steps are kept.", zh: "已保存的步骤会保留。"}
)

// StillReading is why a page of the web UI may lack dead letters.
var StillReading = &Code{en: "they are still being read", zh: "死信仍在读取中"}

// The web UI cannot start, finish or find a change.
var (
	NoneSelected = &Code{
		en: "no open dead letter matches this selection any longer: see the overview",
		zh: "已经没有符合条件的待处理死信：请查看概览",
	}
	UnknownChange = &Code{
		en: "this page cannot tell how far this change has got: the server was restarted, another instance runs it, or " +
			"its result is too old. Check the keys and the change log before you act again",
		zh: "本页无法得知这次操作的进度和结果：可能是服务重启过、操作由另一个实例执行，或者结果已过期。请先核对幂等键和变更日志，再继续操作",
	}
	ChangePanicked = &Code{
		en: "an internal error has stopped this change: see the server's log, and check the keys before you act again",
		zh: "内部错误导致本次操作中断：请查看服务日志，核对幂等键后再继续操作",
	}
	TooManyChanges = &Code{
		en: "too many changes are running: reload the page to try again",
		zh: "正在执行的操作太多，请稍后刷新页面重试",
	}
	ShuttingDown = &Code{
		en: "the server is shutting down, and starts no new change",
		zh: "服务正在停止，不再接受新的操作",
	}
)

// The web UI names the server that has caused an error.
var (
	StoreDown    = &Code{en: "The store is not responding.", zh: "存储无响应。"}
	StoreRejects = &Code{en: "The store has rejected the request.", zh: "存储拒绝了请求。"}
	CacheFailed  = &Code{en: "The cache in front of the store is not responding.", zh: "存储前面的缓存无响应。"}
	BrokerFailed = &Code{
		en: "The broker is not responding, or cannot serve the request.",
		zh: "Broker 无响应，或无法处理请求。",
	}
)

// The web UI rejects a request.
var (
	ReadOnly = &Code{en: "you have read-only access", zh: "你只有只读权限"}
	Stale    = &Code{
		en: "these keys have changed since the confirmation page was loaded. If this form was sent before, this page " +
			"cannot tell what that did: check the keys before you act again",
		zh: "确认页打开之后，这些幂等键的状态已经变化。如果此前提交过这个表单，本页无法得知那次的结果：请先核对这些幂等键，再继续操作",
	}
	NotBlocked = &Code{
		en: "this message is no longer listed as blocking its queue. This page cannot tell whether it has run or " +
			"become a dead letter: check the overview",
		zh: "这条消息已不在阻塞列表中。本页无法得知它是已经执行还是成了死信：请查看概览",
	}
	OneKey   = &Code{en: "this action requires exactly one key", zh: "此操作每次只能针对一个幂等键"}
	KeyCount = &Code{
		en: "$1 keys are selected; select between 1 and $2",
		zh: "选中了 $1 个幂等键，请选择 1 到 $2 个",
	}
	MessageCount = &Code{
		en: "$1 messages are selected, but the limit is $2",
		zh: "选中了 $1 条消息，但最多只能选 $2 条",
	}
	TooManySearches = &Code{
		en: "too many searches are running: reload the page to try again",
		zh: "其他查找正在进行，请刷新页面",
	}
)
