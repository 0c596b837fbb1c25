package rmqtest_test

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// anyID is an id of the broker or a client. Where a host has an IPv6 address, those
// of the Java client are longer.
var anyID = regexp.MustCompile(`\b[0-9A-Fa-f]{32,}\b`)

// playJavaClient has the Java client and that of Go send to each other.
func playJavaClient(s *contractEnv) {
	p := s.produceWith()
	in := newInbox()
	send(s.t, p, message(s.topic, "G-single", "").WithTag("paid"))
	send(s.t, p, message(s.topic, "G-fails", "").WithTag("paid"))
	var batch []*primitive.Message
	for i := range 2 {
		batch = append(batch, message(s.topic, fmt.Sprint("G-batch-", i), "").WithTag("shipped"))
	}
	send(s.t, p, batch...)

	// 4 of Go and 7 of Java; two fail once.
	output, err := testserver.JavaClient(s.t, s.nameServer, s.topic, s.group, "13").Output()
	for line := range strings.Lines(string(output)) {
		s.say("Java %s", anyID.ReplaceAllStringFunc(strings.TrimSpace(line), s.id))
	}
	if err != nil {
		s.t.Fatalf("%v\n%s", err, output)
	}
	wait.Until(s.t, "the Java consumer's offset", func() bool { return s.offset(remoting.QueryOffset) == 12 })

	s.deleteAtTheEnd("%RETRY%" + s.group + "-go")
	consume(s.t, s, s.group+"-go", s.topic, in.accept)
	s.show(in.first(s.t, "J-single 0", "J-fails 0", "J-filtered 0", "J-batch-0 0", "J-batch-1 0", "J-batch-2 0",
		"J-oneway 0", "J-delayed 0")...)
}
