package catalog

// These codes describe a paused topic.
var (
	TopicPaused = &Code{
		en: "the topic $1 of the group $2 has been paused since $3: $4",
		zh: "消费者组 $2 的 Topic $1 自 $3 起已暂停：$4",
	}
	PausedByOperator  = &Code{en: "by $1 until $2 (reason: $3)", zh: "由 $1 暂停到 $2（原因：$3）"}
	PausedByLostEntry = &Code{
		en: "in $1 by an operator whose pause is no longer in the store, so its reason and its end are unknown",
		zh: "$1 仍在执行一次人工暂停，但存储里已没有这次暂停，原因和结束时间未知",
	}
	PausedByProgram = &Code{
		en: "in $1 by the program itself, until it calls Resume",
		zh: "$1 的程序自己调用了 Pause，要等它调用 Resume",
	}
	PausedAutomatically = &Code{
		en: "in $1 automatically after failures (PauseAfter), until messages succeed again or an operator forces a " +
			"resume, and at most until $2",
		tool: "in $1 automatically after failures (PauseAfter), until messages succeed again or you run resume --force, " +
			"and at most until $2",
		zh: "$1 因连续失败自动暂停（PauseAfter），消息恢复正常或人工强制恢复后结束，最迟到 $2",
	}
	PausedBefore = &Code{en: "with earlier pauses, the safe limit counts from $1", zh: "算上此前的暂停，安全时限从 $1 起算"}
	PauseIgnored = &Code{en: "too old to obey, and still consuming: $1", zh: "$1 版本过旧，不支持暂停，仍在消费"}
	PauseOverdue = &Code{en: "the pause has passed its safe limit", zh: "暂停已超过安全时限"}
	PauseRepeats = &Code{
		en: "work can repeat: a duplicate runs again if its done record has expired, and a retry repeats its steps, " +
			"even a StepOnce, if its saved steps have expired",
		zh: "业务可能重复执行：已完成的记录过期后，重复消息会再次执行；已保存的步骤过期后，重试会重做这些步骤，StepOnce 也不例外",
	}
	ResumeFirst = &Code{en: "$1; try again when the topic has resumed", zh: "$1；请在恢复消费后重试"}
)

// A pause or a resume is rejected.
var (
	PauseLength = &Code{
		en: "the length of a pause must be a positive duration such as 30m, 2h or 1d",
		ui: "Enter a positive duration with a unit, such as 30m, 2h or 1d.",
		zh: "暂停时长必须是带单位的正数，例如 30m、2h 或 1d",
	}
	PauseNeedsGroup = &Code{
		en:    "a pause applies to one consumer group: choose it with Options.Group. $1",
		tool:  "a pause applies to one consumer group: choose it with --group (Options.Group). $1",
		zh:    "暂停只针对一个消费者组，请用 --group（Options.Group）指定。$1",
		setup: true,
	}
	PauseOtherTopic = &Code{
		en: "the group $1 does not consume the topic $2: use one of $3",
		zh: "消费者组 $1 没有消费 Topic $2，可选的有：$3",
	}
	PauseNotATopic = &Code{
		en: "specify one topic that the messages were sent to: its retries pause and resume with it",
		zh: "请指定消息原本所在的一个 Topic，它的重试消息会一同暂停和恢复",
	}
	PauseTooLong = &Code{
		en: "the topic would be paused for $1 in all, but its safe limit is $2",
		zh: "该 Topic 累计将暂停 $1，而安全时限是 $2",
	}
	PauseLimitUnknown = &Code{
		en: "the topic's safe limit is unknown, because its consumers are too old, or have not saved their settings",
		zh: "该 Topic 的消费者版本过旧，或尚未保存配置，因此无法得知安全时限",
	}
	PauseShortens       = &Code{en: "the new pause ends sooner than the one $1", zh: "新的暂停会让现有的暂停提前结束：$1"}
	ResumeOperatorFirst = &Code{
		en: "a resume cannot be forced during an operator's pause, so end that with a plain resume first: it is paused $1",
		zh: "人工暂停期间不能强制恢复，请先用普通恢复结束这次暂停：$1",
	}
)

// These codes describe what a pause or a resume does, and what it has done.
var (
	PauseEffect = &Code{
		en: "The group $1 pauses the topic $2 until $3. Running handlers finish. Other messages wait, and use up no " +
			"retries.",
		zh: "消费者组 $1 将暂停消费 Topic $2，直到 $3。正在运行的处理函数会执行完，其余消息等待，不消耗重试次数。",
	}
	ResumeEffect = &Code{
		en: "The group $1 resumes the topic $2, unless a process has paused it for another cause.",
		zh: "消费者组 $1 将恢复消费 Topic $2；进程因其他原因所做的暂停不受影响。",
	}
	ForcedResumeEffect = &Code{
		en: "The group $1 ends the automatic pause of the topic $2.",
		zh: "消费者组 $1 将结束 Topic $2 的自动暂停。",
	}
	ResumeUsesRetries = &Code{
		en: "failing messages use up their retries again, and can become dead letters; the topic cannot pause itself " +
			"until a message succeeds, or 15 minutes pass without a new message failing",
		zh: "失败的消息会重新消耗重试次数，可能成为死信；要等到有消息成功，或连续 15 分钟没有新消息失败，该 Topic 才会再次自动暂停",
	}
	ResumeIgnored = &Code{
		en: "too old to obey a forced resume, so upgrade or restart: $1",
		zh: "$1 版本过旧，不支持强制恢复，请升级或重启",
	}
	PausedAgain   = &Code{en: "a new automatic pause has started in $1", zh: "$1 又开始了一次新的自动暂停"}
	PauseReplaces = &Code{en: "This replaces the pause $1.", zh: "本次操作取代原有的暂停：$1。"}
	PauseKept     = &Code{en: "The pause $1 lasts longer, so it stays.", zh: "原有的暂停结束得更晚，保持不变：$1。"}
	ResumeEnds    = &Code{en: "This ends the pause $1.", zh: "本次操作结束原有的暂停：$1。"}
	PauseUnlisted = &Code{
		en: "the consumers have not listed all their topics, so check the spelling of $1",
		zh: "消费者没有列出所订阅的全部 Topic，请核对 $1 的拼写",
	}
	PauseUnsaved = &Code{en: "the request may not have been saved: $1", zh: "请求可能没有保存成功：$1"}
	NotAllObey   = &Code{
		en: "the request is saved, but it has not taken effect in every instance",
		zh: "请求已保存，但还没有在所有实例上生效",
	}
	AllPaused   = &Code{en: "All instances have paused the topic $1 until $2.", zh: "所有实例都已暂停 Topic $1，直到 $2。"}
	AllResumed  = &Code{en: "No instance has the topic $1 paused now.", zh: "所有实例都已恢复消费 Topic $1。"}
	NoInstances = &Code{
		en: "The request is saved. No instance is running; those that start will obey it.",
		zh: "请求已保存。目前没有运行中的实例，之后启动的实例会遵照执行。",
	}

	InstancePaused      = &Code{en: "paused; handlers still running: $1", zh: "已暂停，还有 $1 个处理函数在运行"}
	InstanceConsuming   = &Code{en: "consuming", zh: "正在消费"}
	InstanceUnconfirmed = &Code{en: "not confirmed yet", zh: "尚未确认"}
	InstanceTooOld      = &Code{en: "too old to obey, so it keeps consuming", zh: "版本过旧，不支持暂停，仍在消费"}
)
