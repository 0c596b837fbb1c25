package pairs

// rejections lists the combinations with which a consumer must not start. All others must start.
var rejections = []struct {
	english, chinese string
	remedy           string // a part of the error
	applies          func(testCase) bool
}{
	{
		"a transaction handler, and a store on Redis or in memory", "事务处理函数，搭配 Redis 或内存存储",
		"use mysqlstore, pgstore or sqlitestore",
		func(c testCase) bool { return c.inTx() && !c.sql() },
	},
	{
		"a transaction handler, and shadow mode", "事务处理函数，搭配影子模式",
		"use a plain handler or dedup.Enforce",
		func(c testCase) bool { return c.inTx() && c.shadow() },
	},
	{
		"a transaction handler, and `on_store_down: run`", "事务处理函数，搭配 `on_store_down: run`",
		"set the topic's Policy.OnStoreDown (on_store_down) to dedup.WaitForStore (wait) or dedup.RetryLater (retry)",
		func(c testCase) bool { return c.inTx() && c.is("OnStoreDown", "run") },
	},
	{
		"`TxBatch` / `SubscribeTxBatch`, and a batch size of 1, the orderly listener or Kafka's order by partition",
		"`TxBatch` / `SubscribeTxBatch`，搭配批大小 1、顺序监听器或 Kafka 的分区顺序",
		"a batch transaction handler requires batching",
		func(c testCase) bool {
			mayLackBatches := c.rocketMQ() || c.is("listener", "Kafka by partition")
			return c.is("handler", "batch transaction") && mayLackBatches && !c.batches()
		},
	},
	{
		"the orderly listener or Kafka's order by key or partition, and `on_store_down: run`",
		"顺序监听器，或 Kafka 按 key、按分区保序，搭配 `on_store_down: run`",
		"remove it, or use unordered consumption",
		func(c testCase) bool {
			ordered := c.orderly() || c.is("listener", "Kafka by key", "Kafka by key only", "Kafka by partition")
			return ordered && c.is("OnStoreDown", "run")
		},
	},
	{
		"the orderly listener or Kafka's order by partition, and `pause_after`",
		"顺序监听器或 Kafka 按分区保序，搭配 `pause_after`",
		"return dedup.NotStarted to wait",
		func(c testCase) bool {
			return c.pauseAfter() > 0 && (c.orderly() || c.is("listener", "Kafka by partition"))
		},
	},
	{
		"`KeyWithoutTag`, and records that are shared with Java", "`KeyWithoutTag`，搭配与 Java 共用的记录",
		"KeyWithoutTag: must not be set",
		func(c testCase) bool { return c.withoutTag() && c.is("store", "Redis with Java") },
	},
	{
		"a fingerprint, and records that are shared with Java", "指纹，搭配与 Java 共用的记录",
		"Fingerprint: must not be set",
		func(c testCase) bool { return !c.is("Fingerprint", "none") && c.is("store", "Redis with Java") },
	},
}

// remedies returns the remedy of each rejection that applies to the case.
func (c testCase) remedies() (remedies []string) {
	for _, r := range rejections {
		if r.applies(c) {
			remedies = append(remedies, r.remedy)
		}
	}
	return remedies
}
