package rmqtest

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
)

// put accepts a new message. Delayed messages and half messages stay hidden from consumers for now.
func (b *Broker) put(m *message) (*message, error) {
	if err := m.check(); err != nil {
		return nil, err
	}
	if m.properties.get(propPrepared) == "true" && !(m.reconsumed > 0 && m.delayLevel() > 0) && !m.committed() {
		return b.putHalf(m)
	}
	if m.delayLevel() > 0 {
		m.properties = m.properties.without(propDeliverAt).without(propDeliverInS).without(propDeliverInMS)
		return b.putDelayed(m)
	}
	if _, err := strconv.Atoi(cmp.Or(m.properties.get(propDeliverInS), "0")); err != nil {
		return nil, errors.New("timer message illegal")
	}
	if at, ok := m.deliverAt(); ok {
		return b.putTimed(m, at)
	}
	return b.store(m), nil
}

func (m *message) committed() bool { return m.sysFlag&transactionAny == commitType }

// store makes a message visible to consumers, and adds a duplicate if a test has asked for duplicates.
func (b *Broker) store(m *message) *message {
	e := b.log.append(*m)
	if !strings.HasPrefix(m.topic, deadPrefix) && b.faults.duplicates() {
		duplicate := *m
		if m.properties.get(propShardingKey) == "" {
			duplicate.queue = (m.queue + 1) % int32(max(b.log.topics[m.topic].write, 1))
		}
		b.log.append(duplicate)
	}
	return e
}
