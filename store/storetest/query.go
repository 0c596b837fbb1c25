package storetest

import (
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var queryCases = []testCase{{
	Name:  "a scan by status shows the records in it and no others",
	Why:   "somebody who clears dead-lettered records would delete done ones",
	needs: needScan,
	run: func(x *tester) {
		all := x.makeAllKinds()
		for status := store.StatusRunning; status <= store.StatusCorrupt; status++ {
			var want []wantRecord
			for _, s := range all {
				if s.Status == status {
					want = append(want, s)
				}
			}
			x.wantScan(store.Query{Application: x.app, Status: status, Limit: 2}, want...)
		}
	},
}, {
	Name:  "a scan for overdue claims shows those whose lease ended so long ago, and no others",
	Why:   "a reconciler would handle keys that were just released, or miss those of a crash hours ago",
	needs: needScan,
	run: func(x *tester) {
		all := []wantRecord{x.makeExpiring(x.key("expired")), x.makeReleased(x.key("released"), true)}
		x.makeRunning(x.key("consuming"))
		x.makeDone(x.key("consumed"))
		x.makeDead(x.key("dead-lettered"))
		x.wait(3 * x.h.Unit)
		q := store.Query{Application: x.app, Status: store.StatusRetrying, Overdue: x.h.Unit, Limit: 2}
		x.wantScan(q, all...)
		q.Overdue = long / 2
		x.wantScan(q)
	},
}, {
	Name:  "a query that is out of bounds is refused",
	Rule:  7,
	Why:   "a mistake in a query would look like a store without records, or bring all of them at once",
	needs: needScan,
	run: func(x *tester) {
		x.makeDone(x.key("there"))
		for what, q := range map[string]store.Query{
			"no limit":                      {},
			"a negative limit":              {Limit: -1},
			"a limit beyond MaxScan":        {Limit: store.MaxScan + 1},
			"an unknown status":             {Limit: 1, Status: store.StatusCorrupt + 1},
			"a negative overdue":            {Limit: 1, Status: store.StatusRetrying, Overdue: -1},
			"overdue for every status":      {Limit: 1, Overdue: x.h.Unit},
			"overdue for what is completed": {Limit: 1, Status: store.StatusDone, Overdue: x.h.Unit},
		} {
			q.Application = x.app
			x.refusesQuery(what, q)
		}
	},
}, {
	Name:  "an After that no page has given is refused",
	Rule:  7,
	Why:   "a cursor that was copied incompletely would start the scan again, or crash the program",
	needs: needScan,
	run: func(x *tester) {
		x.makeDone(x.key("there"))
		for _, after := range []string{
			" ", "garbage", "\x00", "\xff", "-", "::::", "'", "' OR 1=1 --", "%", "{}", "😀", "\n", "0x", "1.5", "-1 ",
			strings.Repeat("z", 100), strings.Repeat("9", 1000), strings.Repeat("\x00", 1<<20),
		} {
			x.refusesQuery(fmt.Sprintf("After %.20q", after), store.Query{Application: x.app, After: after, Limit: 1})
		}
	},
}}

func (x *tester) refusesQuery(what string, q store.Query) {
	if x.err != nil {
		return
	}
	got, err := x.store.Scan(x.ctx, q)
	x.wantError("scan with "+what, err, store.ErrInvalid)
	if len(got.Records) > 0 || got.Next != "" {
		x.failf("scan with %s: got a page beside an error, want none", what)
	}
}
