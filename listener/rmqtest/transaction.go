package rmqtest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// maxChecks is the count of check-backs at which the broker drops the message of an open transaction.
const maxChecks = 15

// putHalf hides a transactional message from consumers until its transaction ends.
func (b *Broker) putHalf(m *message) (*message, error) {
	if id := m.properties.get(propUniqueKey); id != "" {
		m.properties = m.properties.with(propTransaction, id)
	}
	m.sysFlag &^= transactionAny
	m.moveTo(halfTopic, 0)
	if err := m.check(); err != nil {
		return nil, err
	}
	b.log.ensure(halfTopic, 1)
	return b.appendHalf(*m, 0), nil
}

// appendHalf stores an open copy of a half message, and schedules a check-back for it. turn selects the producer.
func (b *Broker) appendHalf(m message, turn int) *message {
	e := b.log.append(m)
	b.halves[e.logOffset] = e
	b.scheduler.after(b.o.CheckAfter, func() { b.askProducer(e, turn+1) })
	return e
}

// onEndTransaction commits or rolls back one copy of a half message. Each commit publishes the message, even if that
// copy is no longer open. It does nothing if the producer reports the outcome as unknown.
func (b *Broker) onEndTransaction(r *request) *remoting.Command {
	offset := r.number("commitLogOffset")
	outcome := r.number("commitOrRollback")
	queueOffset := r.number("tranStateTableOffset")
	if r.err != nil {
		return reject(remoting.InvalidParameter, "%v", r.err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	h := cmp.Or(b.halves[offset], b.log.at(offset))
	switch {
	case outcome&transactionAny == 0:
		return succeed(nil, nil)
	case h == nil || h.topic != halfTopic:
		return reject(remoting.SystemError, "Find prepared transaction message failed")
	case h.properties.get(propProducer) != r.text("producerGroup"):
		return reject(remoting.SystemError, "The producer group wrong")
	case h.queueOffset != queueOffset:
		return reject(remoting.SystemError, "The transaction state table offset wrong")
	}
	delete(b.halves, offset)
	m := *h
	m.moveBack()
	if outcome != commitType || !b.log.hasQueueOf(&m) { // The topic may have been deleted.
		return succeed(nil, nil)
	}
	m.sysFlag |= commitType
	m.prepared = offset
	if _, err := b.put(&m); err != nil {
		return reject(remoting.MessageIllegal, "%v", err)
	}
	return succeed(nil, nil)
}

// askProducer replaces an open copy of a half message with a new one, and asks one producer of its group about that.
// The producer responds with an EndTransaction request.
func (b *Broker) askProducer(h *message, turn int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	checks, _ := strconv.Atoi(h.properties.get(propChecks)) // Most messages have no count at first.
	if b.halves[h.logOffset] == nil || checks >= maxChecks {
		delete(b.halves, h.logOffset)
		return
	}
	clients := b.producers[h.properties.get(propProducer)]
	if len(clients) == 0 { // This attempt does not count: producers register about a second after they start.
		b.scheduler.after(b.o.CheckAfter, func() { b.askProducer(h, turn) })
		return
	}
	delete(b.halves, h.logOffset)
	m := *h
	m.properties = m.properties.with(propChecks, decimal(int64(checks+1)))
	ids := slices.Sorted(maps.Keys(clients))
	producer := clients[ids[turn%len(ids)]]
	request := checkRequest(*b.appendHalf(m, turn))
	b.work.Go(func() { producer.send(request) })
}

// checkRequest returns the request that asks a producer about a stored half message.
func checkRequest(m message) *remoting.Command {
	m.moveBack()
	id := m.properties.get(propUniqueKey)
	return &remoting.Command{
		Code: checkTransaction, Language: "GO", Version: version, Flag: remoting.IsOneWay, Body: m.appendTo(nil),
		ExtFields: map[string]string{
			"commitLogOffset": decimal(m.logOffset), "tranStateTableOffset": decimal(m.queueOffset),
			"msgId": id, "transactionId": id, "offsetMsgId": m.offsetID(), "bname": brokerName,
		},
	}
}
