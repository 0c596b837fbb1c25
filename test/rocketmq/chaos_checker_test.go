package rocketmq

import (
	"strings"
	"testing"
	"time"
)

// position is where the first message with a business key is: its queue, and how many other keys come before it.
type position struct{ queue, index int }

// verdict counts what the handlers did wrong. Only repeats and unconfirmed claims are allowed.
type verdict struct {
	lost    int // keys that never succeeded
	early   int // runs that started before the previous key of their queue had succeeded
	late    int // runs that started or ended after a later key of their queue had started
	wasted  int // runs with an attempt number that failures, kills and unconfirmed claims do not explain
	repeats int // runs of a key whose previous run did not fail

	// unconfirmed counts the runs whose attempt number is too high because an earlier claim of their key, or its release,
	// got no response. MaxAttempts does not count such a claim.
	unconfirmed int
}

func judge(sent map[string]position, events []event) (v verdict) {
	newest := map[int]int{}
	done := map[position]bool{}
	runs := map[position]int{}
	failures := map[position]int{}
	kills := map[position]int{}
	cut := map[string]int{}
	for _, p := range sent {
		newest[p.queue] = -1
	}
	for _, e := range events {
		p := sent[e.id]
		switch e.what {
		case killed: // The process may have claimed the next key without starting its handler.
			for queue, index := range newest {
				kills[position{queue, index}]++
				kills[position{queue, index + 1}]++
			}
		case unanswered:
			cut[e.id]++
		case failed:
			failures[p]++
		case succeeded:
			done[p] = true
			v.late += count(p.index < newest[p.queue])
		case started:
			v.early += count(p.index > 0 && !done[position{p.queue, p.index - 1}])
			v.late += count(p.index < newest[p.queue])
			excess := e.attempt - 1 - failures[p] - kills[p]
			v.wasted += count(excess > cut[e.id])
			v.unconfirmed += count(excess > 0 && excess <= cut[e.id])
			v.repeats += count(runs[p] > failures[p])
			runs[p]++
			newest[p.queue] = max(newest[p.queue], p.index)
		}
	}
	v.lost = len(sent) - len(done)
	return v
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// longestStall returns the longest time between two events of one queue.
func longestStall(sent map[string]position, events []event) (longest time.Duration) {
	last := map[int]int64{}
	for _, e := range events {
		if p, ok := sent[e.id]; ok && e.what != unanswered {
			if before, ok := last[p.queue]; ok {
				longest = max(longest, time.Duration(e.at-before)*time.Millisecond)
			}
			last[p.queue] = e.at
		}
	}
	return longest
}

func TestTheCheckerOfOrderFindsEachFault(t *testing.T) {
	sent := map[string]position{"a": {0, 0}, "b": {0, 1}}
	kinds := map[byte]string{'<': started, '>': succeeded, '!': failed, 'x': killed, '_': unanswered}
	for history, want := range map[string]verdict{ // Each word is a kind, a key and an attempt.
		"<a1 !a1 <a2 >a2 <b1 >b1":     {},
		"<a1 >a1 x-0 <a2 >a2 <b1 >b1": {repeats: 1},
		"<a1 >a1":                     {lost: 1},
		"<a1 <b1 >b1 >a1":             {early: 1, late: 1},
		"<a1 >a1 <b1 >b1 x-0 <a1":     {late: 1, repeats: 1},
		"<a2 >a2 <b1 >b1":             {wasted: 1},
		"_a0 <a2 >a2 <b2 >b2":         {unconfirmed: 1, wasted: 1},
		"_a0 <a3 >a3 <b1 >b1":         {wasted: 1},
		"_a0 _a0 <a3 >a3 <b1 >b1":     {unconfirmed: 1},
	} {
		var events []event
		for word := range strings.FieldsSeq(history) {
			events = append(events, event{what: kinds[word[0]], id: word[1:2], attempt: int(word[2] - '0')})
		}
		if got := judge(sent, events); got != want {
			t.Errorf("%s: got %+v, want %+v", history, got, want)
		}
	}
}
