package redisstore_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAGrantedClaimIsNoErrorToTheClient(t *testing.T) {
	t.Parallel()
	for _, protocol := range []int{2, 3} {
		client := connect(t, testserver.Shared(t, "DEDUP_TEST_REDIS"), func(o *redis.Options) { o.Protocol = protocol })
		s := open(t, client)
		claims(t, s, request(newKey(), store.NewOwner()), 1) // tries the fast path out
		var sent []redis.Cmder
		client.AddHook(replyHook{answer: func(cmd redis.Cmder) (error, bool) {
			sent = append(sent, cmd)
			return nil, false
		}})
		claims(t, s, request(newKey(), store.NewOwner()), 1)
		if len(sent) != 1 || sent[0].Err() != nil {
			t.Errorf("protocol %d: got %v, want one command without an error", protocol, sent)
		}
	}
}

func TestNoReplyButNilGrantsAClaim(t *testing.T) {
	t.Parallel()
	client, k := shared(t), newKey()
	s := open(t, client)
	if _, err := s.Complete(within(t, ample), k, store.NewOwner(), time.Hour); err != nil {
		t.Fatal(err)
	}
	var reply string
	replaced := 0
	client.AddHook(replyHook{answer: func(cmd redis.Cmder) (error, bool) {
		raw, ok := cmd.(interface{ SetVal([]byte) })
		if ok {
			raw.SetVal([]byte(reply))
			replaced++
		}
		return nil, ok
	}})
	for i, r := range []string{"", "+OK\r\n", ":1\r\n", "*-1\r\n", "$0\r\n\r\n", "$3\r\n$-1\r\n", "-redis: nil\r\n"} {
		reply = r
		v, err := s.Claim(within(t, ample), request(k, store.NewOwner()))
		if err != nil || v.State != store.Done || replaced != i+1 {
			t.Errorf("%q, reply %d: got %v, %v; want the script to find the key done", r, replaced, v.State, err)
		}
	}
}
