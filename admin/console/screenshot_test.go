package console_test

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"math"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var write = flag.Bool("write", false, "replace the screenshots in docs")

// The test also runs without -write, so that "make screenshots" keeps working.
func TestTheScreenshotsShowEveryPartOfTheOverview(t *testing.T) {
	t.Parallel()
	for language, c := range map[string]struct{ file, cause, otherCause string }{
		"en": {"console.png", "the bank returned 503 Service Unavailable", "the card was declined"},
		"zh": {"zh/console.png", "银行返回 503", "银行卡被拒"},
	} {
		t.Run(language, func(t *testing.T) {
			s := newIncident(t, c.cause, c.otherCause)
			b, address := browse(t, s)
			b.Emulate(1400, "light")
			b.Open(address + "?lang=" + language)
			b.Run(`document.body.style.fontFamily = 'Inter, "Noto Sans CJK SC", sans-serif'`)
			for _, part := range []string{"#blocked .group", "#dead .group", "#running td", "#lag td", "#topics td", "#health:empty"} {
				b.Await(part)
			}
			b.Run(`return new Promise(done => document.addEventListener('chart', () => requestAnimationFrame(done)))`)
			if faults := b.Run(layoutFaults); faults != "" {
				t.Fatal(faults)
			}
			if *write {
				saveWithPalette(t, "../../docs/"+c.file, b.Screenshot())
			}
		})
	}
}

// runningFor says how long the handler of each running key has run.
var runningFor = map[string]time.Duration{
	order("A55740").String(): 6 * time.Second, order("A55752").String(): 3 * time.Second,
}

// justReported makes all metadata look new, and shows the long leases of the running keys as new default ones.
// Otherwise a slow browser would show the consumer as gone.
type justReported struct{ *memstore.Store }

func (s justReported) Get(ctx context.Context, k store.Key) (store.Record, error) {
	r, err := s.Store.Get(ctx, k)
	if age, running := runningFor[k.String()]; running {
		r.Lease = settings.Lease
		r.LeaseLeft = r.Lease - age
	}
	return r, err
}

func (s justReported) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	entries, err := s.Store.GetMetadata(ctx, groups)
	for i := range entries {
		entries[i].Age = 0
	}
	return entries, err
}

// newIncident returns a page with a blocked queue, and dead letters with two errors. All data in it is made up, but
// it must be possible: the lease and the pause between retries are the defaults, and the totals are those of the chart.
func newIncident(t *testing.T, cause, otherCause string) *site {
	s := &site{}
	s.Store, _ = memstore.New(memstore.Options{})
	now := time.Now()
	broker := &fakebroker.Broker{Queue: "broker-a/3"}
	for i, cause := range []string{cause, cause, otherCause, cause, otherCause, cause} {
		k := order(fmt.Sprint("A", 55102+37*i))
		f := status.Failure{
			Key: k, Number: uint64(i + 1), Error: "error", ErrorText: "charge " + k.ID + ": " + cause,
			Died: now.Add(time.Duration(i-6) * 431 * time.Second),
		}
		if err := status.SaveDeadLetters(t.Context(), s, f); err != nil {
			t.Fatal(err)
		}
		broker.Messages = append(broker.Messages, inspect.Message{Key: f.Key, Number: f.Number, Dead: true})
	}
	waiting := inspect.Message{Key: order("A55731"), Stored: now.Add(-4 * time.Minute)}
	s.add(t, store.StatusRetrying, waiting.Key)
	behind := inspect.Message{Key: order("A55733"), Stored: waiting.Stored}
	broker.Messages = append(broker.Messages, waiting)
	broker.Messages = append(broker.Messages, slices.Repeat([]inspect.Message{behind}, 211)...)
	s.addBlocked(t, status.BlockedMessage{
		Name: "first", Topic: "orders", Queue: "orders/broker-a/3", MessageID: "0A00000700012A9F3C5E41D80017",
		Key: waiting.Key.String(), Why: status.WhyFails, Error: "timeout", Age: 4 * time.Minute, Delay: 30 * time.Second,
	})
	since := now.AddDate(0, 0, -20).Truncate(time.Hour)
	s.putJSON(t, `coverage "billing"`, "since", map[string]any{"application": "billing", "kind": "since", "time": since})
	s.addTraffic(t)
	a, _ := ops.New(justReported{s.Store}, ops.Options{Application: "billing", Broker: broker, Topics: []string{"orders"}})
	s.handler = console.New((*admin.Admin)(a), console.Options{Authorize: func(*http.Request) string { return "ann" }})
	return s
}

// addTraffic saves two running keys, and the reports of a process that has had a burst of duplicates.
func (s *site) addTraffic(t *testing.T) {
	owner := store.NewOwner()
	r := status.Report{
		Application: "billing", Node: owner.Node(),
		LastMinute: map[string]status.Counts{
			"orders": {Ran: 211, Prevented: 28, Failed: 2}, "refunds": {Ran: 96, Prevented: 12},
		},
	}
	s.addProcess(t, status.Process{
		Application: r.Application, Node: r.Node, Process: "billing-0/1", Running: 2, Ordered: true, Longest: runningFor,
	})
	r.Gauges = map[string]float64{"running": 2, "queue_blocked_seconds": 240}
	for _, id := range []string{"A55740", "A55752"} {
		claim := store.Claim{Key: order(id), Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour}
		if _, err := contract.Single(s).Claim(t.Context(), claim); err != nil {
			t.Fatal(err)
		}
	}
	now := time.Now()
	for hoursAgo := range 24 {
		hour := now.Add(-time.Duration(hoursAgo) * time.Hour)
		var total status.Counts
		r.Minutes = [60][5]int64{}
		for i := range r.Minutes {
			ago := 60*hoursAgo + now.UTC().Minute() - i
			if ago < 0 {
				break
			}
			c := countsOfMinute(ago)
			r.Minutes[i] = [5]int64{c.Ran, c.Prevented, c.Deferred, c.Failed, c.Dead}
			total = total.Plus(c)
		}
		r.Topics = map[string]status.Counts{"orders": total}
		s.addReport(t, hour, r)
	}
}

// countsOfMinute returns the deliveries of an earlier minute. The six dead letters are seven minutes apart.
func countsOfMinute(ago int) status.Counts {
	x := float64(ago)
	burst := int64(160 * math.Exp(-(x-22)*(x-22)/8))
	noise := int64(ago * ago * 7 % 17)
	c := status.Counts{Ran: 300 + int64(30*math.Sin(x/7)) + noise, Prevented: 32 + noise + burst, Deferred: burst / 5}
	if ago < 50 {
		c.Failed = 2 + noise%3
	}
	if ago > 0 && ago <= 42 && ago%7 == 0 {
		c.Dead = 1
	}
	return c
}

// saveWithPalette saves a PNG image with only its 256 most frequent colors, which more than halves its size.
func saveWithPalette(t *testing.T, name string, data []byte) {
	full, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	counts := map[color.Color]int{}
	for y := range full.Bounds().Dy() {
		for x := range full.Bounds().Dx() {
			counts[full.At(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(counts), func(a, b color.Color) int { return cmp.Compare(counts[b], counts[a]) })
	small := image.NewPaletted(full.Bounds(), colors[:min(len(colors), 256)])
	draw.Draw(small, small.Rect, full, image.Point{}, draw.Src)
	var file bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&file, small); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}
