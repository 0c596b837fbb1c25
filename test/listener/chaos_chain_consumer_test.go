package listener

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The shops of the two steps. Each row is a booking: the key, an @, and the first-step run that booked it. A shipment
// therefore shows which run caused it.
func bookShop() *shop { return &shop{orders: "orders", stock: "stock"} }
func shipShop() *shop { return &shop{orders: "shipments", stock: "shelves"} }

// keyOf is the key of a booking, or of what is none.
func keyOf(booking string) string {
	key, _, _ := strings.Cut(booking, "@")
	return key
}

// bookedBy is the process of a booking.
func bookedBy(booking string) (process int) {
	var run int
	if _, err := fmt.Sscanf(strings.TrimPrefix(booking, keyOf(booking)), "@%d.%d", &process, &run); err != nil {
		panic(fmt.Sprintf("not a booking: %q: %v", booking, err))
	}
	return process
}

// joinChain joins the groups of both steps, the second one first, and leaves them
// the other way round.
func (s *chaosWorker) joinChain() (leave func() error, err error) {
	records, _, err := s.Deployment.openMySQL()
	if err != nil {
		return nil, err
	}
	stopShipping, err := s.joinShipping(records)
	if err != nil {
		return nil, err
	}
	stopBooking, err := s.joinBooking(records)
	if err != nil {
		return nil, err
	}
	return func() error { return errors.Join(stopBooking(), stopShipping()) }, nil
}

func (s *chaosWorker) joinBooking(records store.Store) (leave func() error, err error) {
	var p rocketmq.TransactionProducer
	stop, err := s.register(s.Deployment, s.unreliable(records), s, func(m *member) error {
		out, err := txmsg.New(m.DedupConcurrentListener)
		if err != nil {
			return err
		}
		if p, err = s.Deployment.newOut(checkLogger{out, s}); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), drainLimit)
		defer cancel()
		if err := out.Start(ctx, p, s.Deployment.Next); err != nil {
			return err
		}
		return m.client.Subscribe(s.Deployment.Topic, consumer.MessageSelector{}, m.Tx(out.Wrap(p, s.handOver)))
	})
	return func() error { return errors.Join(stop(), p.Shutdown()) }, err
}

func (s *chaosWorker) joinShipping(records store.Store) (leave func() error, err error) {
	p := s.Deployment
	p.Group += "-next"
	return s.register(p, records, nil, func(m *member) error {
		note := func(m *primitive.MessageExt) { s.note(arrived, 0, string(m.Body)) }
		return pushtest.SubscribeWrapped(m.client, s.Deployment.Next, m.Tx(s.ship), noting(note))
	})
}

// unreliable is records whose transactions are long just before and just after
// their commit, for a kill to meet them there. Some fail then, either way: so
// nobody knows how they ended, and the broker must ask.
func (s *chaosWorker) unreliable(records store.Store) txFaultStore {
	linger := func() error {
		time.Sleep(rand.N(100 * time.Millisecond))
		if rand.IntN(30) == 0 {
			return errBoom
		}
		return nil
	}
	return txFaultStore{records, linger, linger}
}

// handOver is the first step.
func (s *chaosWorker) handOver(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
	booking := fmt.Sprintf("%s@%d.%d", m.GetKeys(), s.Number, s.bookings.Add(1))
	err := s.run(m, func() error {
		return bookShop().book(ctx, tx, booking, func() error {
			return taking(usual()+rand.N(100*time.Millisecond))(ctx, m)
		})
	})
	return []*primitive.Message{primitive.NewMessage(s.Deployment.Next, []byte(booking)).WithKeys([]string{m.GetKeys()})}, err
}

// ship is the second step.
func (s *chaosWorker) ship(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
	return s.run(m, func() error {
		return shipShop().book(ctx, tx, string(m.Body), func() error { return taking(usual())(ctx, m) })
	})
}

// checkLogger logs each check-back response and its delay, because the broker stores the message again with every
// check-back.
type checkLogger struct {
	primitive.TransactionListener
	sailor *chaosWorker
}

func (b checkLogger) CheckLocalTransaction(m *primitive.MessageExt) state {
	result := b.TransactionListener.CheckLocalTransaction(m)
	kind := byte(leftOpen)
	switch result {
	case primitive.CommitMessageState:
		kind = published
	case primitive.RollbackMessageState:
		kind = withdrawn
	}
	if booking := string(m.Body); keyOf(booking) != booking { // else it was sent to be known
		b.sailor.note(kind, int(time.Since(time.UnixMilli(m.StoreTimestamp)).Milliseconds()), booking)
	}
	return result
}
