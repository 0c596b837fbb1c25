package grpclistener

import "regexp"

// localHandle matches the receipt handle that a proxy in local mode returns from a renewal. It has ten fields instead
// of nine: the poll's first offset, the time, the invisible time, the checkpoint queue, the kind of topic, the broker,
// the queue, the message's offset, a stray 0, and the position in the commit log.
var localHandle = regexp.MustCompile(`^\d+ (?<middle>\d+ \d+ \d+ \d+ \S+ \d+) (?<offset>\d+) 0 (?<position>\d+)$`)

// repairHandle turns a localHandle into the one that a proxy in cluster mode would return. It leaves all others alone.
//
// After a renewal, the broker tracks the message under its own offset. With the poll's first offset, later requests
// would not cancel its redelivery (apache/rocketmq#9583). And with the 0, the broker would dead-letter the first
// message in its commit log instead, whatever its topic.
func repairHandle(handle string) string {
	return localHandle.ReplaceAllString(handle, "${offset} ${middle} ${offset} ${position}")
}
