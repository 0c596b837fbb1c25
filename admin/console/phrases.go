package console

import (
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
)

var errorTranslators = map[language]*strings.Replacer{
	english: strings.NewReplacer(rewordings(english)...),
	chinese: strings.NewReplacer(slices.Concat(rewordings(chinese), errorPhrases, readOnlyPhrases, whyPhrases())...),
}

// toolPhrases holds the parts of admin errors that mention a dedupctl command or flag, each with the
// page's own advice in English and Chinese. A command from the page would not work when pasted, because it would need
// the addresses of the servers, which visitors must not see.
var toolPhrases = []struct{ phrase, english, chinese string }{
	{
		" is not done: replay, mark-done or dismiss that one first",
		" is not done: first run that one again, mark it as done or dismiss it",
		" 还没有完成，请先把它重新执行、标记为已完成或忽略",
	},
	{"; for mark-done, use its key ", "; its key is ", "；它的幂等键是 "},
	{"no more were sent: see dedupctl stuck", "no more were sent", "因此没有继续发送"},
	{"this requires --force", "this requires “Force”", "需要选择“强制执行”"},
	{"this requires --never-ran", "this requires “Never ran”", "需要选择“从未执行”"},
	{"If you are sure, add --force.", "If you are sure, choose “Force”.", "确认无误后，请选择“强制执行”。"},
	{
		"If the others never ran, add --never-ran.",
		"If the others never ran, choose “Never ran”.", "确认其余的都没有执行过，再选择“从未执行”。",
	},
	{
		"if it is blocking a queue, dead-letter it first: see dedupctl stuck",
		"if the overview shows that it is blocking a queue, dead-letter it there first",
		"如果概览页显示它阻塞了队列，请先在那里把它转为死信",
	},
	{
		"; for the dead-letter command, see dedupctl stuck",
		": dead-letter it from the overview", "：请在概览页把它转为死信",
	},
	{
		": wait for it; to see who holds the key: dedupctl get ",
		": wait for it; to see the holder, look up ", "：请等待；要查看持有者，请查询 ",
	},
	{
		"to replay another message, use --message-id",
		"only the command-line tool can replay another message", "要重放其他消息，只能使用命令行工具",
	},
	{
		" messages in each queue: increase --depth or add --message-id",
		" messages in each queue: the command-line tool can search further", " 条：命令行工具可以查找更早的消息",
	},
	{
		"a replay to this group needs the original message, which was not found in its topic: increase --depth or, if the " +
			"broker has deleted it, have the producer send it again",
		"a replay to this group needs the original message, which was not found in its topic: the command-line tool can " +
			"search further; if the broker has deleted it, have the producer send it again",
		"向这个消费者组重放需要原消息，但 Topic 里没有找到：命令行工具可以查找更早的消息；如果 Broker 已删除它，请让生产者重发",
	},
	{
		", but another message has this key: to send that one, add --message-id",
		", but another message has this key, and the command-line tool can send it:",
		"，只找到同一幂等键的另一条消息，可以用命令行工具发送：",
	},
	{
		"for the open dead letters among them, see dedupctl stuck",
		"the open ones are under “Dead letters”", "其中待处理的见“死信”页",
	},
	{
		"run dedupctl with their store.layered and store.redis settings",
		"the web UI must use the same layered store as the consumers", "控制台需要使用与消费者相同的分层存储",
	},
}

// rewordings returns each of toolPhrases followed by its text in a language.
func rewordings(l language) (pairs []string) {
	for _, p := range toolPhrases {
		advice := p.english
		if l == chinese {
			advice = p.chinese
		}
		pairs = append(pairs, p.phrase, advice)
	}
	return pairs
}

// whyPhrases returns each reason for a blocked queue followed by its Chinese text, because errors quote the reasons.
func whyPhrases() (pairs []string) {
	for why, translated := range whyBlocked {
		pairs = append(pairs, why, translated)
	}
	return pairs
}

// errorPhrases has parts of the errors of package admin, each followed by its Chinese text. Those errors are translated
// in parts, because they are combined with each other, with IDs and with the errors of servers.
var errorPhrases = []string{
	"its saved steps are gone", "步骤记录已丢失",
	"its record is corrupt", "记录已损坏",
	"its record may have been lost, like all records from before ", "记录可能已丢失，丢失时间不晚于 ",
	"its key has no record, and the store cannot tell whether it had steps",
	"幂等键没有记录，无法确定是否执行过步骤",
	"it conflicts with a message that already ran and whose record is gone",
	"它与一条已执行的消息冲突，而那条消息的记录已不存在",
	"it is older than the retention, so its key may have had a done record that expired",
	"消息已超过保留期，幂等键可能完成过，只是记录已过期",
	"check the key setting, because it ran under a different key, ",
	"请检查业务键配置，消费者当时用的是另一个幂等键 ",
	"Force reruns the whole handler with every step, including a StepOnce such as a payment. ",
	"强制执行会重做处理函数的全部步骤，包括扣款这类 StepOnce。",
	"First check in your own database that none of the order's work was done; otherwise it will be done twice. ",
	"请先到业务库核实订单完全没有执行过，否则会重复执行。",
	"the key has no record, and its application, topic or tag does not match the consumer's: ",
	"它没有记录，而且应用、Topic 或 Tag 与消费者不符：",
	"check its spelling", "请检查拼写",
	"it is already done", "它已经完成",
	"it is cached as done", "缓存显示它已经完成",
	"it was dismissed", "它已被忽略",
	"it may have been closed before a later record took its position", "在后来的消息占用它的位置之前，它可能已被关闭",
	"it may have run without leaving a record", "它可能执行过，只是没有留下记录",
	"A consumer without this library, such as an older release of your service, leaves no record. ",
	"未接入本库的消费者（例如服务的旧版本）不会留下记录。",
	"First check each order in your own database; an order that already ran would run twice, so mark it as done instead. ",
	"请先到业务库逐个核实：执行过的订单会被重复执行，请改为标记为已完成。",
	"consumers are in shadow mode, so both the replay and a pending retry would run",
	"消费者处于影子模式，重放的消息和等待中的重试都会执行",
	"Consumers are in shadow mode, so retries and duplicates of a done key still run.",
	"消费者处于影子模式，已完成幂等键的重试和重复消息仍会执行。",
	"it may still run, because its replay or a duplicate is running or being retried: ",
	"它仍可能执行，因为重放的消息或重复消息正在消费或重试：",
	"use mark-done to stop every message with its key, or wait until it is a dead letter again",
	"请标记为已完成，拦下这个幂等键的所有消息，或者等它再次成为死信",
	"not sent, because the consumer preserves order and the earlier message ", "未发送：该消费者按顺序消费，更早的消息 ",
	"its key or fingerprint cannot be computed, so it would not run: ", "算不出业务键或指纹，消息无法执行：",
	"fix that setting in the consumers, or dismiss the message",
	"请修正消费者的配置，或忽略这条消息",
	" has a different fingerprint from the message that already ran: ", " 的指纹与已执行的消息不同：",
	"if it is wrong, dismiss it", "如果它有误，请忽略它",
	"if it is correct, undo the earlier work, send a message with a new business key, and dismiss this one",
	"如果以它为准，请先撤销之前的业务操作，用新的业务键重发，再忽略这一条",
	"it has no record, so its shard is unknown: to mark it as done, ", "它没有记录，无法确定所在的分库。要标记为已完成，",
	contract.MarkDoneOnShards,
	"分库时，没有记录的幂等键只能通过服务内嵌的控制台或 admin 包标记为已完成，见 docs/zh/dedupctl.md。",
	"it has records on several shards: it is ", "它在多个分库里都有记录：",
	". Check whether the sharding function has changed, then ", "。请先确认分库函数是否改过，然后",
	"use the web UI or package admin inside your service, where the key's shard is known; see ",
	"请使用服务内嵌的控制台或 admin 包，它们知道幂等键所在的分库，见 ",
	"it is not an open dead letter", "它不是待处理的死信",
	"no consumer would receive the message", "没有消费者会执行它",
	"the key's application or topic belongs to a different consumer: use that consumer's configuration",
	"这个幂等键的应用或 Topic 属于其他消费者，请使用那个消费者的配置",
	"its message was not found", "没有找到消息",
	"at its offset", "（已按位点查找）",
	"in the dead-letter queue or the topic", "（已查找死信队列和 Topic）",
	": have the producer send it again", "，请让生产者重发",
	"sent, not yet run", "已发送，尚未执行",
	"sent at ", "发送于 ",
	", not yet run", "，尚未执行",
	", but its run failed", "，但执行失败",
	"a consumer is running it in a transaction: let it finish, or restart that process",
	"消费者正在事务中执行它：请等待事务结束，或重启该进程",
	" to completion: a consumer is running it", "完毕，正在消费中",
	"sent, but its run failed", "已发送，但执行失败",
	" and will be retried", "，稍后会重试",
	", and it is now a dead letter", "，已成为死信",
	", because a message with a different fingerprint ran first", "：指纹不同的另一条消息先执行了",
	"none of the messages has run yet, so ", "已发送的消息都还没有执行，",
	"an earlier replay already sent it, and a consumer without this library may have run it",
	"之前的重放已经发送过它，未使用本库的消费者可能已经执行过",
	"the dead-letter queue was not read", "没有读取死信队列",
	" in full: ", "的全部消息：",
	"the broker is configured for another application", "Broker 配置属于其他应用",
	"each application has its own dead-letter queue, so select one application's configuration",
	"每个应用有各自的死信队列，请分别使用各自的配置",
	"some messages could not be searched", "部分数据无法读取",
	"no consumer has confirmed that the queue is unblocked", "还没有消费者确认队列已恢复",
	", message ", "，消息 ",
	": check the log of process ", "：请查看该进程的日志 ",
	": wait for it, or restart process ", "：请等待，或重启进程 ",
	"no running consumer reports the message anymore: either it finished or its queue has no consumer",
	"已没有消费者上报这条消息：它已处理完，或者队列当前没有消费者",
	"the request remains valid for an hour", "该请求在一小时内仍然有效",
	"the request may not have been saved", "请求可能没有保存成功",
	"too many messages are blocked to list them all", "阻塞的消息太多，无法全部列出",
	"marking it as done would not help", "标记为已完成也无法恢复队列",
	" stays in queue ", " 仍留在队列 ",
	" among the latest ", "，每个队列只查找了最近 ",
	"dead letters and retries with no readable key that may belong to this order", "有些死信和重试消息无法读取业务键，可能属于这个订单",
	"the search timed out (the broker may be down, slow or holding too many messages)", "查找超时，Broker 可能不可用、较慢或消息太多",
	"the consumers' Redis cache would still skip this key: ", "消费者的 Redis 缓存仍会把它去重：",
	"the consumers cache done keys in memory and would skip this one: ", "消费者在内存中缓存了已完成的幂等键，仍会把它去重：",
	"forget the key with force, restart the consumers, then replay it using the full key",
	"请强制删除记录，重启消费者，再用完整的幂等键重新执行",
	"the record was removed, but running consumers may still skip the key: ", "记录已删除，但运行中的消费者仍可能把它去重：",
	"restart them, or wait for store.layered.retention to pass", "请重启消费者，或等 store.layered.retention 到期",
	"the cache in front of the store is not responding", "存储前面的缓存无响应",
	"the key is unchanged, because the change log cannot be written", "变更日志写入失败，幂等键未被修改",
	"its message may not have been sent", "消息可能没有发送成功",
	"a Java consumer holds the key: wait until its claim expires", "它被 Java 消费者持有，请等待租约到期",
	"a reason is required for the change log", "请填写操作原因，它会写入变更日志",
	"WHY is a placeholder: replace it with your reason, such as 'the bank is back' or a ticket number",
	"WHY 只是占位符，请填写真实的操作原因，例如“银行已恢复”或工单号",
	"A key was marked as done without a fingerprint, because its failed messages differ or cannot be read, or the " +
		"fingerprint setting has changed. Any message with that key is skipped, and is not a conflict.",
	"有幂等键已标记为已完成，但记录里没有指纹：它的失败消息指纹不一致或无法读取，或者指纹配置改过。该键的任何消息都会被去重，不会判为冲突。",
	"; ", "；",
	"The idempotency keys stay the same, so a service that has already seen them skips the call, even after a " +
		"refund.", sameStepKey,
}

// readOnlyPhrases is like errorPhrases, for the usual reasons why changes are turned off.
var readOnlyPhrases = []string{
	"the running consumers of ", "运行中的消费者 ",
	" have different settings: ", " 配置不一致：",
	". Wait for the deploy to finish, or pass dedupctl a configuration file with the correct value",
	"。请等待发布结束，或者给 dedupctl 一个写明正确取值的配置文件",
	"the consumers of ", "消费者 ",
	" have a Redis cache in front of this database: ", " 在这个数据库前面还有 Redis 缓存：",
	"add --redis with its address, or pass their layered store to admin.New",
	"请用 --redis 给出它的地址，或者把分层存储传给 admin.New",
	"the consumers keep their records in ", "消费者的记录分布在 ",
	" shards, and shard ", " 个分库里，其中分库 ",
	" is missing", " 缺失",
	" cannot be read: ", " 无法读取：",
	contract.AddShards, "请为每个库写一次 --mysql，为每个表名写一次 --table",
	" is out of date, because the consumers stopped writing to it: ", " 的数据已过时，消费者不再写入它：",
	"pass only the address that they use now or, if this is that address, let a consumer run for a minute",
	"请只给出消费者现在使用的地址；如果就是这个地址，请让消费者运行一分钟",
}
