package kafkalistener

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// loggedRecord is a record of the simulated partition.
type loggedRecord struct {
	offset   int64
	epoch    int32
	finished bool // since the last reset
	saved    bool // the last clean stop should have saved it
}

// rangeSimulation is one partition, its committed offset, and the real scheduler of its current owner.
type rangeSimulation struct {
	*testing.T
	*rand.Rand
	seed      uint64
	client    *kgo.Client
	log       []*loggedRecord
	end       int64
	epoch     int32
	topicID   [16]byte
	committed int64
	metadata  string

	scheduler *scheduler
	partition *partition
	position  int64 // the next offset to fetch
	records   map[*item]*loggedRecord
	running   []*item
	skipped   int
}

func (s *rangeSimulation) owner() string { return rangesOwner("billing", "billing", s.topicID, 0) }

func (s *rangeSimulation) start() {
	at := topicPartition{"orders", 0}
	s.scheduler = newScheduler(Options{Order: OrderNone, Window: 1000, Parallel: 1000, BufferMB: 1}, neverPaused)
	s.scheduler.assign(s.client, map[string][]int32{"orders": {0}})
	s.scheduler.setFinished(at, s.owner(), decodeRanges(s.metadata, s.owner(), s.committed))
	s.partition = s.scheduler.partitions[at]
	s.position = s.committed
	s.records = map[*item]*loggedRecord{}
	s.running = nil
}

func (s *rangeSimulation) produce() {
	for range s.IntN(10) {
		s.end += int64(s.IntN(5) / 3 * s.IntN(9)) // This is a gap.
		s.log = append(s.log, &loggedRecord{offset: s.end, epoch: s.epoch})
		s.end++
	}
}

func (s *rangeSimulation) fetch() {
	n := s.IntN(15)
	for _, r := range s.log {
		if r.offset < s.position || n == 0 {
			continue
		}
		n--
		s.position = r.offset + 1
		it := &item{offset: r.offset, epoch: r.epoch, record: &kgo.Record{}}
		s.scheduler.reserve(s.client, s.partition.topicPartition, it)
		switch {
		case it.finished && (!r.finished || r.epoch < 0):
			s.Fatalf("seed %d: the record %+v was skipped", s.seed, *r)
		case !it.finished && r.saved:
			s.Fatalf("seed %d: the record %+v was delivered again", s.seed, *r)
		case it.finished:
			s.skipped++
		}
		s.records[it] = r
		s.scheduler.add([]*item{it})
		if !it.finished {
			s.running = append(s.running, s.scheduler.take(1)...)
		}
	}
}

func (s *rangeSimulation) finishSome() {
	s.running = slices.DeleteFunc(s.running, func(it *item) bool {
		finishes := s.IntN(3) == 0
		if finishes {
			s.records[it].finished = true
			s.scheduler.finish(it)
		}
		return finishes
	})
}

// commit is the client's own commit, which replaces the metadata.
func (s *rangeSimulation) commit() {
	offset := s.position
	for _, it := range s.running { // After a truncation, the next owner's client goes back to the lowest one.
		offset = min(offset, it.offset)
	}
	if offset != s.committed {
		s.committed = offset
		s.setMetadata("member-1")
	}
}

func (s *rangeSimulation) setMetadata(text string) {
	s.metadata = text
	for _, r := range s.log {
		r.saved = false
	}
}

func (s *rangeSimulation) stop() {
	s.commit()
	ranges, _ := s.scheduler.finishedIn(s.partition)
	text, complete := ranges.encodeWithin([]int{maxMetadata, maxMetadata, 70, 0}[s.IntN(4)], s.owner(), s.committed)
	if text == "" {
		return
	}
	for _, r := range s.log {
		r.saved = r.saved && complete && r.offset >= s.position // It was not fetched again.
	}
	s.metadata = text
	for it, r := range s.records {
		r.saved = complete && it.finished && r.epoch >= 0
	}
}

// truncate is a failover. If the consumer is running, its client continues at the new end.
func (s *rangeSimulation) truncate() {
	s.end = max(s.end-int64(s.IntN(20)), 0)
	s.log = slices.DeleteFunc(s.log, func(r *loggedRecord) bool { return r.offset >= s.end })
	if s.epoch >= 0 {
		s.epoch++
	}
	s.position = min(s.position, s.end)
	if s.committed > s.end {
		s.committed = s.end
		s.setMetadata(s.metadata)
	}
}

// reset is an operator's. Some tools keep the metadata when they change the offset.
func (s *rangeSimulation) reset() {
	to := s.Int64N(s.committed + 1)
	s.setMetadata(s.metadata)
	if to == s.committed || s.IntN(2) == 0 {
		s.metadata = ""
	}
	s.committed = to
	for _, r := range s.log {
		r.finished = false
	}
}

// mirror moves the group to a copy of the topic, which has other records at the same offsets and epochs.
func (s *rangeSimulation) mirror() {
	s.topicID[1]++
	for i, r := range s.log {
		s.log[i] = &loggedRecord{offset: r.offset, epoch: r.epoch}
	}
}

func TestRandomRestartsSkipOnlyFinishedRecords(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	skipped := 0
	first, replays := tier.Seed(t)
	seeds := tier.Pick[uint64](100, 300, 10_000)
	if replays {
		seeds = 1
	}
	for seed := first; seed < first+seeds; seed++ {
		s := &rangeSimulation{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, client: client, topicID: [16]byte{1}}
		s.epoch = int32(s.IntN(10)) - 1
		for range 10 {
			s.start()
			for range s.IntN(30) {
				steps := []func(){s.produce, s.produce, s.fetch, s.fetch, s.fetch, s.finishSome, s.finishSome, s.commit, s.truncate}
				steps[s.IntN(len(steps))]()
			}
			if crashes := s.IntN(5) == 0; !crashes {
				s.stop()
			}
			whileDown := []func(){s.produce, s.produce, s.produce, s.truncate, s.reset, s.mirror}
			whileDown[s.IntN(len(whileDown))]()
		}
		skipped += s.skipped
	}
	if skipped == 0 && !replays {
		t.Error("no record was skipped")
	}
}

func TestAFullWindowOfRangesFits(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	for _, percentFinished := range []int{10, 33, 50, 67, 90} {
		var ranges finishedRanges
		for i := range int64(10_000) {
			offset := 1<<40 + i
			switch n := len(ranges); {
			case random.IntN(100) >= percentFinished:
			case n > 0 && ranges[n-1].last == offset-1:
				ranges[n-1].last = offset
			default:
				ranges.add(offsetRange{first: offset, last: offset, epoch: 300})
			}
		}
		text, complete := ranges.encodeWithin(maxMetadata, "owner", 1<<40)
		if !complete || !slices.Equal(decodeRanges(text, "owner", 1<<40), ranges) {
			t.Errorf("%d%% finished: got %d bytes without all %d ranges", percentFinished, len(text), len(ranges))
		}
	}
}

// A commit can wait in Kafka during an upgrade.
const savedRanges = "dedup1 e5527696fdad2b7b979b224f 7 eJziWMLEwMjACggAAP//BCkAtQ=="

func TestRangesAreReadInEveryVersion(t *testing.T) {
	t.Parallel()
	id := [16]byte{1}
	owner := rangesOwner("billing", "shop", id, 2)
	want := finishedRanges{{8, 300, 0}, {302, 302, 5}}
	if got := decodeRanges(savedRanges, owner, 7); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v, which is %s", got, want, want.encode(owner, 7))
	}
	noID := rangesOwner("billing", "shop", [16]byte{}, 2)
	for name, got := range map[string]finishedRanges{
		"another offset":      decodeRanges(savedRanges, owner, 8),
		"another group":       decodeRanges(savedRanges, rangesOwner("billing2", "shop", id, 2), 7),
		"another application": decodeRanges(savedRanges, rangesOwner("billing", "shop2", id, 2), 7),
		"another topic":       decodeRanges(savedRanges, rangesOwner("billing", "shop", [16]byte{2}, 2), 7),
		"another partition":   decodeRanges(savedRanges, rangesOwner("billing", "shop", id, 3), 7),
		"no topic ID":         decodeRanges(want.encode(noID, 7), noID, 7),
		"a member ID":         decodeRanges("kgo-1", owner, 7),
		"cut":                 decodeRanges(savedRanges[:len(savedRanges)-4], owner, 7),
		"changed":             decodeRanges(strings.Replace(savedRanges, "MLEw", "MLEx", 1), owner, 7),
	} {
		if got != nil {
			t.Errorf("%s: got %v, want no ranges", name, got)
		}
	}
}

func FuzzDecodeRanges(f *testing.F) {
	f.Add([]byte{8, 200, 1, 0, 0, 0, 5})
	f.Add([]byte{255, 255, 255, 255, 255, 255, 255, 255, 255, 1, 0, 0})
	f.Fuzz(func(t *testing.T, numbers []byte) {
		next := int64(0)
		for _, r := range decodeRanges(metadataPrefix("owner", 0)+compress(numbers), "owner", 0) {
			if r.first < next || r.last < r.first || r.epoch < 0 {
				t.Fatalf("got %+v after offset %d", r, next)
			}
			next = r.last + 1
		}
	})
}
