// Package status defines the metadata that consumers save in their store for operators, and the [Writer] that saves it.
// Only a [Pause] keeps a message from starting. To read the metadata, use the functions whose names start with Read.
//
// Anyone who can write to the store can forge an entry, so readers escape human-readable text and skip settings that no
// consumer would save.
//
// Each metadata group belongs to one application or one consumer group, except for the store-wide index, so other
// applications do not add to what a command or consumer has to read.
//
// The table lists every kind of entry. "Tools" are package admin, dedupctl and the web UI.
//
//	entry                    writer             readers                     lifetime
//	Settings                 consumer           tools                       a month longer than the records
//	index of the groups      consumer, tools    tools, consumers            as the Settings; without those, a month
//	Process                  consumer           tools                       26 hours; an hour after a clean shutdown
//	copy of a Process        consumer           tools                       as the Settings
//	Report                   consumer           tools                       26 hours
//	total of an hour         one consumer       tools                       26 hours
//	Scope                    consumer, tools    tools, to find a key        a month longer than the records
//	Coverage                 consumer           tools, consumers            a month after the last consumer or the loss
//	Period of a History      consumer           audits                      10 years
//	FirstStart               consumer           audits                      10 years
//	Reset                    consumer           doctor                      26 hours
//	state of a topic         consumer           the listeners               10 years
//	Failure, retrying        consumer           tools, consumers            until its key is done; at most 14 days
//	Failure, dead            consumer, tools    tools, consumers            14 days
//	renewal of a dead one    one consumer       tools, consumers            14 days; saved weekly while it is open
//	index of the failures    as the failures    as the failures             as long as its failures
//	Note of a Failure        consumer, tools    tools, consumers            31 days; a day for a replay
//	open dead letters        one consumer       consumers, for a gauge      a day; counted about once a minute
//	registration in a cache  consumer           tools                       an hour longer than the cached keys
//	Registration in a shard  consumer           dedupctl                    as the Settings
//	MetaError, MetaDead      consumer           tools                       as long as the record of its key
//	MetaOperator             tools              tools                       at least as long as the record of its key
//	MetaMemoryCaches         tools              tools                       as long as those caches keep a key
//	BlockedReport            ordered consumer   tools                       20 seconds
//	Request                  tools              ordered consumers           an hour
//	Request with an Outcome  ordered consumer   tools                       2 minutes
//	Pause                    tools              consumers, tools            a day longer than the pause
//
// Each listener defines the text of a topic's state. Heartbeats, the sweeper's progress and the key settings of package
// keycheck are not here, because they must not wait in a queue.
package status
