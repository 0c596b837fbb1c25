package catalog

// These codes describe the next delivery of a key.
var (
	WillRun           = &Code{en: "will run", zh: "会正常消费"}
	WillWait          = &Code{en: "will wait for the current run to finish", zh: "会等待本次消费结束"}
	WillBeSkipped     = &Code{en: "will be skipped", zh: "会被去重，不再执行"}
	SkippedOrConflict = &Code{
		en: "will be skipped, or is a conflict if its fingerprint differs",
		zh: "会被去重（指纹不同则视为冲突）",
	}
	StaysDead = &Code{
		en: "will not happen automatically, because the message is a dead letter: replay it or send it again",
		zh: "不会自动投递：消息已进入死信队列，请重新执行或让生产者重发",
	}
	StaysDismissed = &Code{
		en: "will not happen automatically, because the dead letter was dismissed; a new message with this key will run",
		zh: "不会自动投递：死信已被忽略；同一幂等键的新消息仍会执行",
	}
	StaysCorrupt = &Code{en: "will not run until you forget the record", zh: "不会执行，需要先删除这条记录"}
	RunsInShadow = &Code{
		en: "will run as long as consumers are in shadow mode",
		zh: "在消费者处于影子模式期间仍会执行",
	}
	DependsOnShard = &Code{
		en: "depends on the sharding function, because the key has records on several shards",
		zh: "取决于分库函数：该幂等键在多个分库里都有记录",
	}
	SkippedByCache = &Code{
		en: "will be skipped, because the key is still cached as done: forget or replay it with force",
		zh: "会被去重：缓存中该幂等键仍是已完成，请强制删除记录或强制重新执行",
	}
	MaybeSkippedByCache = &Code{
		en: "may be skipped: the key is not done, but the cache is not responding",
		zh: "可能被去重：该幂等键未完成，但缓存无响应",
	}
	MaybeSkippedByMemory = &Code{
		en: "may be skipped until the consumers are restarted or store.layered.retention has passed",
		zh: "在消费者重启或 store.layered.retention 到期之前可能被去重",
	}
)

// These notes describe a dead letter.
var (
	NoteNoKey    = &Code{en: "has no readable key", zh: "无法读取业务键"}
	NoteConflict = &Code{
		en: "may differ from another message with its key",
		zh: "内容可能与同一幂等键的其他消息不同",
	}
	NoteNotQueued = &Code{en: "not in the dead-letter queue", zh: "不在死信队列中"}
	NoteUnlisted  = &Code{
		en: "not listed by a consumer, so it may have run",
		zh: "消费者没有登记这条死信，可能已经执行过",
	}
	NoteRunning = &Code{en: "a dead letter that is running again", zh: "死信已重新投递，正在消费"}
	NoteRetried = &Code{en: "a dead letter that is being retried", zh: "死信已重新投递，正在重试"}
	NoteSent    = &Code{en: "a dead letter that was sent again", zh: "死信已重新发送"}
	NoteWaits   = &Code{
		en: "a dead letter that was sent again, and has not run yet",
		zh: "死信已重新发送，尚未执行",
	}
	NoteMayHaveRun = &Code{
		en: "a dead letter that was sent again, and may have run without leaving a record",
		zh: "死信已重新发送，可能执行过但没有记录",
	}
)

// These codes describe a pending replay, like RunPending.
var (
	ReplayUnrecorded = &Code{en: "not yet run as far as the store knows", zh: "存储里还没有执行记录"}
	ReplayConsumed   = &Code{
		en: "consumed from the broker without leaving a record, so it may have run",
		zh: "已被取走但没有留下记录，可能已经执行过",
	}
)

// These codes say why a topic is stalled.
var (
	StalledSilent = &Code{
		en: "the consumers have stopped reporting: they are frozen, down or unable to reach the store",
		zh: "消费者不再上报状态，可能连不上存储，也可能已卡死或崩溃",
	}
	StalledStore    = &Code{en: "the consumers are waiting for the store", zh: "消费者在等待存储"}
	StalledHandlers = &Code{en: "handlers are hanging, for example on a lock", zh: "处理函数卡住了，比如在等锁"}
	StalledBehind   = &Code{
		en: "the messages are waiting behind one that is running or retrying",
		zh: "前面有一条消息仍在消费中或待重试",
	}
	StalledClosed = &Code{
		en: "the messages are in queues that consumers cannot read",
		zh: "消息所在的队列不允许消费者读取",
	}
	StalledUnknown = &Code{en: "no consumer is picking up these messages", zh: "没有消费者开始处理这些消息"}
)
