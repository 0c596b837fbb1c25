package remoting

// The codes of the requests that clients send to brokers and name servers.
const (
	SendMessage      = 10
	PullMessage      = 11
	QueryMessage     = 12
	QueryOffset      = 14
	UpdateOffset     = 15
	CreateTopic      = 17
	SearchOffset     = 29
	MaxOffset        = 30
	MinOffset        = 31
	OldestStoreTime  = 32
	Heartbeat        = 34
	UnregisterClient = 35
	SendBack         = 36
	EndTransaction   = 37
	ConsumerIDs      = 38
	LockQueues       = 41
	UnlockQueues     = 42
	GetRoute         = 105
	GetCluster       = 106
	GetAllGroups     = 201
	GetTopicStats    = 202
	GetConnections   = 203
	ListTopics       = 206
	DeleteTopic      = 215
	DeleteRoute      = 216
	GetRunningInfo   = 307
	SendMessageV2    = 310
	SendBatch        = 320
	GetGroup         = 352
	LitePullMessage  = 361
	ChangeInvisible  = 200053
)

// The codes of responses.
const (
	Success              = 0
	SystemError          = 1
	SystemBusy           = 2
	NotSupported         = 3
	FlushDiskTimeout     = 10
	SlaveNotAvailable    = 11
	FlushSlaveTimeout    = 12
	MessageIllegal       = 13
	ServiceNotAvailable  = 14
	NoPermission         = 16
	TopicNotExist        = 17
	PullNotFound         = 19
	PullRetryImmediately = 20
	PullOffsetMoved      = 21
	OffsetNotFound       = 22
	SubscriptionNotExist = 24
	GroupNotExist        = 26
	InvalidParameter     = 29
	NotOnline            = 206
	NoMessage            = 208
)
