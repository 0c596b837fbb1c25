package rmq_test

import (
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// Without its history, a group would notice neither a missing broker nor a topic that was created again.
func TestTheHistoryOfATopicIsReadInEveryVersion(t *testing.T) {
	t.Parallel()
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const group = `rocketmq topic ["10.0.0.1:9876" "10.0.0.2:9876"] "billing" "orders"`
	err = s.PutMetadata(t.Context(), []store.Metadata{
		{Group: group, Name: "masters", Text: `{"broker-a":"10.0.0.3:10911"}`, Retention: time.Hour},
		{Group: group, Name: "digest", Text: `{"broker-a/3":1700000000000}`, Retention: time.Hour},
	})
	if err != nil {
		t.Fatal(err)
	}
	client := rmq.NewClient(remoting.Caller{}, func() []string { return []string{"10.0.0.2:9876", "10.0.0.1:9876"} })
	g := rmq.GroupClient{Client: client, Group: "billing", Health: health.NewReporter("billing", nil, s, nil, nil)}
	h, err := g.LoadHistory(t.Context(), "orders")
	if h.Masters["broker-a"] != "10.0.0.3:10911" || h.StoreTimes["broker-a/3"] != 1700000000000 {
		t.Errorf("got %+v and %v, want the master and the time", h, err)
	}
}
