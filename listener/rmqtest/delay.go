package rmqtest

import (
	"strconv"
	"time"
)

// delayLevel returns the message's delay level. Zero or less means no delay.
func (m *message) delayLevel() int {
	level, err := strconv.Atoi(m.properties.get(propDelay))
	if err != nil {
		return 0
	}
	return level
}

// deliverAt returns the delivery time set by the producer, and whether that time is in the future.
func (m *message) deliverAt() (time.Time, bool) {
	if m.properties.get(propTimerOut) != "" {
		return time.Time{}, false // the message has already waited for its timer
	}
	if s, err := strconv.ParseInt(m.properties.get(propDeliverInS), 10, 32); err == nil {
		return time.Now().Add(time.Duration(s) * time.Second), s > 0
	}
	if ms, err := strconv.ParseInt(m.properties.get(propDeliverInMS), 10, 32); err == nil {
		return time.Now().Add(time.Duration(ms) * time.Millisecond), ms > 0
	}
	ms, err := strconv.ParseInt(m.properties.get(propDeliverAt), 10, 64)
	at := time.UnixMilli(ms)
	return at, err == nil && at.After(time.Now())
}

// putDelayed hides a message from consumers for its level's delay. A level that is too high counts as the
// highest.
func (b *Broker) putDelayed(m *message) (*message, error) {
	level := min(m.delayLevel(), len(b.o.DelayLevels))
	m.properties = m.properties.with(propDelay, strconv.Itoa(level))
	return b.putInSystemTopic(m, scheduleTopic, level-1, b.o.DelayLevels[level-1])
}

// putTimed hides a message from consumers until the time set by its producer.
func (b *Broker) putTimed(m *message, at time.Time) (*message, error) {
	m.properties = m.properties.with(propTimerOut, decimal(at.UnixMilli()))
	return b.putInSystemTopic(m, timerTopic, 0, time.Until(at))
}

// putInSystemTopic stores a message in one of the broker's internal topics, and moves it to its real topic after a
// delay.
func (b *Broker) putInSystemTopic(m *message, systemTopic string, queue int, d time.Duration) (*message, error) {
	m.moveTo(systemTopic, queue)
	if err := m.check(); err != nil {
		return nil, err
	}
	b.log.ensure(systemTopic, max(len(b.o.DelayLevels), 1))
	e := b.log.append(*m)
	b.scheduler.after(d, func() { b.deliver(*e) })
	return e, nil
}

// moveTo redirects the message to another topic and queue, and saves the real ones in its properties.
func (m *message) moveTo(topic string, queue int) {
	m.properties = m.properties.with(propRealTopic, m.topic).with(propRealQueue, decimal(int64(m.queue)))
	m.topic = topic
	m.queue = int32(queue)
}

// moveBack restores the real topic and queue of a message. Like the real broker, it keeps the properties that held
// them.
func (m *message) moveBack() {
	queue, _ := strconv.Atoi(m.properties.get(propRealQueue)) // the broker wrote this number itself
	m.topic = m.properties.get(propRealTopic)
	m.queue = int32(queue)
}

// deliver moves a delayed message that is now due to its real topic, unless that topic or queue was deleted.
func (b *Broker) deliver(m message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m.moveBack()
	if b.log.hasQueueOf(&m) {
		b.store(&m)
	}
}
