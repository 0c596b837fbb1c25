package rmqtest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// half is a transactional message that is neither committed nor rolled back yet.
type half struct {
	copies   []*message // the message as sent, and one more copy for each check-back
	producer string     // the producer group
	checks   int        // the count of check-backs, which starts at the producer's value
}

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
	h := &half{producer: m.properties.get(propProducer)}
	h.checks, _ = strconv.Atoi(m.properties.get(propChecks)) // Most messages have no count.
	e := b.appendHalf(h, *m)
	b.scheduler.after(b.o.CheckAfter, func() { b.askProducer(h) })
	return e, nil
}

func (b *Broker) appendHalf(h *half, m message) *message {
	e := b.log.append(m)
	h.copies = append(h.copies, e)
	b.halves[e.logOffset] = h
	return e
}

func (h *half) copy(logOffset int64) *message {
	i := slices.IndexFunc(h.copies, func(e *message) bool { return e.logOffset == logOffset })
	return h.copies[i]
}

func (b *Broker) forgetHalf(h *half) {
	for _, e := range h.copies {
		delete(b.halves, e.logOffset)
	}
}

// onEndTransaction commits or rolls back a half message. It does nothing if the producer reports the outcome as
// unknown.
func (b *Broker) onEndTransaction(r *request) *remoting.Command {
	offset := r.number("commitLogOffset")
	outcome := r.number("commitOrRollback")
	queueOffset := r.number("tranStateTableOffset")
	if r.err != nil {
		return reject(remoting.InvalidParameter, "%v", r.err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.halves[offset]
	switch {
	case outcome&transactionAny == 0:
		return succeed(nil, nil)
	case h == nil:
		return reject(remoting.SystemError, "Find prepared transaction message failed")
	case h.producer != r.text("producerGroup"):
		return reject(remoting.SystemError, "The producer group wrong")
	case h.copy(offset).queueOffset != queueOffset:
		return reject(remoting.SystemError, "The transaction state table offset wrong")
	}
	b.forgetHalf(h)
	if outcome != commitType {
		return succeed(nil, nil)
	}
	m := *h.copy(offset)
	m.moveBack()
	m.sysFlag |= commitType
	m.prepared = offset
	if _, err := b.put(&m); err != nil {
		return reject(remoting.MessageIllegal, "%v", err)
	}
	return succeed(nil, nil)
}

// askProducer sends a check-back for an open transaction to one producer of its group, and schedules the next
// check-back. The producer responds with an EndTransaction request.
func (b *Broker) askProducer(h *half) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.halves[h.copies[0].logOffset] != h {
		return // the transaction has ended
	}
	clients := b.producers[h.producer]
	if h.checks >= maxChecks {
		b.forgetHalf(h)
		return
	}
	b.scheduler.after(b.o.CheckAfter, func() { b.askProducer(h) })
	if len(clients) == 0 {
		return // this attempt does not count: producers register about a second after they start
	}
	m := *h.copies[0]
	h.checks++
	m.properties = m.properties.with(propChecks, decimal(int64(h.checks)))
	ids := slices.Sorted(maps.Keys(clients))
	producer := clients[ids[len(h.copies)%len(ids)]]
	request := checkRequest(*b.appendHalf(h, m))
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
