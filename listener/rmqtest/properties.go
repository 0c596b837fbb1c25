package rmqtest

import (
	"slices"
	"strings"
)

// properties are a message's properties in wire format: name, byte 1, value, byte 2, and so on. A later property
// replaces an earlier one with the same name.
type properties string

const (
	nameEnd  = "\x01"
	valueEnd = "\x02"
)

// The properties that the broker interprets.
const (
	propTags        = "TAGS"
	propKeys        = "KEYS"
	propUniqueKey   = "UNIQ_KEY"
	propDelay       = "DELAY"
	propWait        = "WAIT"
	propRetryTopic  = "RETRY_TOPIC"
	propRealTopic   = "REAL_TOPIC"
	propRealQueue   = "REAL_QID"
	propOriginID    = "ORIGIN_MESSAGE_ID"
	propShardingKey = "SHARDING_KEY"
	propPrepared    = "TRAN_MSG"
	propProducer    = "PGROUP"
	propTransaction = "__transactionId__"
	propChecks      = "TRANSACTION_CHECK_TIMES"
	propDeliverAt   = "TIMER_DELIVER_MS"
	propDeliverInS  = "TIMER_DELAY_SEC"
	propDeliverInMS = "TIMER_DELAY_MS"
	propTimerOut    = "TIMER_OUT_MS"
	propRegion      = "MSG_REGION"
	propTrace       = "TRACE_ON"
	propCluster     = "CLUSTER"
)

// get returns the value of a property, or "" if it is not set.
func (p properties) get(name string) (value string) {
	for pair := range strings.SplitSeq(string(p), valueEnd) {
		if n, v, ok := strings.Cut(pair, nameEnd); ok && n == name {
			value = v
		}
	}
	return value
}

// with returns a copy of the properties in which one property is set.
func (p properties) with(name, value string) properties {
	return p.without(name).and(properties(name + nameEnd + value + valueEnd))
}

// without returns a copy of the properties from which one property is removed.
func (p properties) without(name string) properties {
	pairs := strings.SplitAfter(string(p), valueEnd)
	others := slices.DeleteFunc(pairs, func(pair string) bool { return strings.HasPrefix(pair, name+nameEnd) })
	return properties(strings.Join(others, ""))
}

// withDefault returns a copy of the properties in which one property is set, unless it has a value already.
func (p properties) withDefault(name, value string) properties {
	if p.get(name) != "" {
		return p
	}
	return p.with(name, value)
}

// and concatenates two lists of properties. If both have a name, the second list wins.
func (p properties) and(more properties) properties {
	if p != "" && more != "" && !strings.HasSuffix(string(p), valueEnd) {
		p += valueEnd
	}
	return p + more
}
