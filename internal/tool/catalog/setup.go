package catalog

// The consumers' settings forbid changes.
var (
	SettingsMissing = &Code{
		en: "the settings of some consumers of $1 are missing from the store, possibly because it was emptied: wait " +
			"until they are saved again",
		tool: "the settings of some consumers of $1 are missing from the store, possibly because it was emptied: wait " +
			"until they are saved again, or pass dedupctl a configuration file that lists the topics",
		zh: "存储里缺少 $1 的部分消费者的配置，存储可能被清空过：请等它们重新保存，" +
			"或者给 dedupctl 一个列出各 Topic 的配置文件",
		setup: true,
	}
	SettingsDiffer = &Code{
		en: "the running consumers of $1 have different settings: $2. Wait for the deploy to finish",
		tool: "the running consumers of $1 have different settings: $2. Wait for the deploy to finish, or pass dedupctl a " +
			"configuration file with the correct value",
		zh:    "消费者组 $1 中正在运行的消费者配置不一致：$2。请等待发布结束，或者给 dedupctl 一个写明正确取值的配置文件",
		setup: true,
	}
	SettingsConflict = &Code{
		en: "the consumers' settings conflict with $1: $2. Fix the setting, or omit it to use the value that the " +
			"consumers saved",
		zh: "消费者的配置与 $1 冲突：$2。请改正该配置，或者删掉它，改用消费者保存的值",
	}
)

// These codes describe a difference between two settings.
var (
	TopicOnlyIn  = &Code{en: "the topic $1 is in $2, but not in $3", zh: "Topic $1 出现在 $2 中，但 $3 中没有"}
	ValueDiffers = &Code{en: "$1 is $2 in $3, but $4 in $5", zh: "$1 在 $3 中是 $2，在 $5 中却是 $4"}
	OfAllTopics  = &Code{en: "$1 of all topics", zh: "所有 Topic 的 $1"}
	OfTopic      = &Code{en: "$1 of topic $2", zh: "Topic $2 的 $1"}
	NotSet       = &Code{en: "not set", zh: "（未设置）"}
	GoFunction   = &Code{en: "a Go function", zh: "Go 函数"}
	Consumers    = &Code{en: "the consumers", zh: "消费者"}
	Flags        = &Code{en: "your flags or environment variables", zh: "命令行参数或环境变量"}
)

// The group may be wrong.
var (
	UnusedStore = &Code{
		en: "no consumer of the group $1 has used this store ($2). $3 $4",
		zh: "消费者组 $1 从未使用过这个存储（$2）。$3$4",
	}
	CheckTable = &Code{
		en:    "Check the group, and the store's address, prefix or table",
		tool:  "Check the group, the store's address, and --prefix or --table",
		zh:    "请检查消费者组、存储地址，以及前缀或表名",
		setup: true,
	}
	CheckPrefix = &Code{
		en:    "Check the group, and the store's address and prefix; if this Redis is only a cache, add the database",
		tool:  "Check the group, the store's address and --prefix; if this Redis is only a cache, add the database",
		zh:    "请检查消费者组、存储地址和前缀；如果这个 Redis 只是缓存，还要加上数据库",
		setup: true,
	}
	MayBeEmptied = &Code{
		en: "$1. If the store was emptied, start a consumer, or pass a configuration file that lists the topics",
		zh: "$1。如果存储被清空过，请启动一个消费者，或者给出列有各 Topic 的配置文件",
	}
	InNamespace      = &Code{en: "$1 in the namespace $2", zh: "$1（命名空间 $2）"}
	WithTable        = &Code{en: "$1, table $2", zh: "$1，表 $2"}
	WithPrefix       = &Code{en: "$1, prefix $2", zh: "$1，前缀 $2"}
	KnownGroups      = &Code{en: "Known groups: $1.", zh: "已知的消费者组：$1。"}
	NoGroups         = &Code{en: "No groups were found.", zh: "没有找到任何消费者组。"}
	GroupsUnlisted   = &Code{en: "The store's groups cannot be listed.", zh: "无法列出存储里的消费者组。"}
	Group            = &Code{en: "$1", tool: "--group $1", zh: "$1", setup: true}
	GroupInNamespace = &Code{
		en:    "$1 in the namespace $2",
		tool:  "--group $1 --namespace $2",
		zh:    "$1（命名空间 $2）",
		setup: true,
	}
	MoreGroups       = &Code{en: "and $1 more", zh: "另有 $1 个"}
	GroupUnconfirmed = &Code{
		tool: "--group is required for a replay, because the group name in the store could be forged. $1",
		zh:   "重放需要用 --group 指定消费者组，因为存储里的组名可能是伪造的。$1",
	}
	TopicsUnconfirmed = &Code{
		en: "the replay topic names in the store could be forged: if your consumers use these settings, set $1",
		zh: "存储里的重放 Topic 名可能是伪造的：如果消费者确实使用这些配置，请设置 $1",
	}
)

// The store lacks the consumers' cache.
var (
	MissingCache = &Code{
		en: "the consumers of $1 have a Redis cache in front of this database: pass their layered store to admin.New",
		tool: "the consumers of $1 have a Redis cache in front of this database: add --redis with its address, or pass " +
			"their layered store to admin.New",
		zh: "消费者组 $1 在这个数据库前面还有 Redis 缓存：请用 --redis 给出它的地址，" +
			"或者把消费者使用的 layeredstore 传给 admin.New",
		setup: true,
	}
	OtherCachePrefix = &Code{
		en: "the consumers of $1 have a Redis cache with the prefix $2, but others use $3: specify only this group, or " +
			"wait for its deploy to finish",
		zh: "消费者组 $1 的 Redis 缓存使用前缀 $2，其他消费者却使用 $3：请只指定这个组，或者等它发布结束",
	}
	OtherCache = &Code{
		en: "this Redis is not the cache used by the consumers of $1: check its address and database number. If the " +
			"cache was just emptied or restarted, let a consumer run for 15 seconds",
		zh: "这个 Redis 不是消费者组 $1 使用的缓存：请检查地址和库号。如果缓存刚被清空或重启过，" +
			"请让消费者运行 15 秒",
	}
)

// The store does not have exactly the consumers' shards.
var (
	MissingShards = &Code{
		en: "the consumers of $1 keep their records in $2 shards, and some are missing: pass their sharded store to " +
			"admin.New",
		tool: "the consumers of $1 keep their records in $2 shards, and some are missing: pass --mysql once for each " +
			"database, and --table once for each table name, or pass their sharded store to admin.New",
		zh: "消费者组 $1 的记录分布在 $2 个分库里，其中有些缺失：请为每个库写一次 --mysql，" +
			"为每个表名写一次 --table，或者把分库存储传给 admin.New",
		setup: true,
	}
	AddShards = &Code{
		tool: "pass --mysql once for each database, and --table once for each table name",
		zh:   "请为每个库写一次 --mysql，为每个表名写一次 --table",
	}
	ShardMissing = &Code{
		en: "the consumers keep their records in $1 shards, and shard $2 is missing",
		zh: "消费者的记录分布在 $1 个分库里，其中分库 $2 缺失",
	}
	MoreShardsMissing = &Code{en: "$1, along with $2 more", zh: "$1，另外还缺 $2 个"}
	TableUnread       = &Code{en: "$1 cannot be read: $2", zh: "$1 无法读取：$2"}
	NotAShard         = &Code{
		en: "$1 is not a shard of these consumers: omit it, or if it was emptied or restored, let a consumer run for a " +
			"minute",
		zh: "$1 不是这些消费者的分库：请去掉它；如果它被清空或恢复过，请让消费者运行一分钟",
	}
	ShardOutdated = &Code{
		en: "$1 is out of date, because the consumers stopped writing to it: pass only the address that they use now " +
			"or, if this is that address, let a consumer run for a minute",
		zh: "$1 的数据已过时，消费者不再写入它：请只给出消费者现在使用的地址；如果就是这个地址，请让消费者运行一分钟",
	}
	ShardTwice = &Code{
		en: "shard $1 is specified twice, as $2 and as $3: omit one",
		zh: "分库 $1 被指定了两次，分别是 $2 和 $3：请去掉一个",
	}
)
