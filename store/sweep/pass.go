package sweep

import (
	"cmp"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// passesPerRetention is how often a record is examined before it expires. More passes leave fewer expired records
	// in the store, and cost more reads.
	passesPerRetention = 7

	// shortestPass is the shortest time that is planned for a pass through all records.
	shortestPass = 10 * time.Second

	// slowestPace is the longest time that a pass plans for one record. It keeps the loop reading while nothing
	// expires, so that the loop notices when records start to expire.
	slowestPace = time.Millisecond

	// removalCost is the database's work for removing a record, in units of the work for examining one. With rising
	// keys the expired records are adjacent, and this weight spreads their removal over more of the pass.
	removalCost = 10

	// maxSlowdown limits how much longer a pass is planned than the one before. It keeps the passes short during a
	// quiet night, because the records of the previous day start to expire in the morning.
	maxSlowdown = 1.3

	// baseSpeed is the work per second, in examined records, that a pass may always do. It is about twice the work
	// that 1,000 messages a second cause.
	baseSpeed = 30_000

	// catchUpFactor is how much faster than planned a pass may run when it is late.
	catchUpFactor = 2

	// backlogPerSpeedup is the backlog that doubles the speed limit. Twice that backlog triples it, and so on.
	backlogPerSpeedup = 500_000

	// growthPerSpeedup is the growth since the previous pass, in records, that doubles the speed limit. With rising keys,
	// a pass ends only if it is faster than the consumers, and it does not see the records that expire behind it.
	growthPerSpeedup = 100_000_000

	// longestFirstPass is how long the first pass may take before it counts as lagging. It never ends if records are
	// added faster than they are examined.
	longestFirstPass = 8 * time.Hour
)

// counts holds the record counts of one pass.
type counts struct{ Examined, Removed int64 }

func (c counts) cost() float64 { return float64(c.Examined + removalCost*c.Removed) }

func (c counts) kept() int64 { return c.Examined - c.Removed }

// pass is the progress and the plan of one walk through all records.
type pass struct {
	After  string        // where the next step starts
	Done   counts        // so far
	Last   counts        // from the previous pass, which this one is expected to resemble
	Period time.Duration // the planned duration; zero for the first pass, which runs at the speed limit
	start  time.Time
}

// add counts the result of a step.
func (p *pass) add(r store.SweepResult) {
	p.Done.Examined += int64(r.Examined)
	p.Done.Removed += int64(r.Removed)
	p.After = r.Next
}

// due returns when the next step should start. Work beyond the expected amount is due at the end of the period, so a
// pass also ends while records are added.
func (p *pass) due(o Options) time.Time {
	if p.Period == 0 {
		return p.start
	}
	progress := min(1, (p.Done.cost()+float64(o.Batch))/p.Last.cost())
	return p.start.Add(time.Duration(progress * float64(max(p.Period, shortestPass))))
}

// lag returns how far the pass is behind its schedule, less an allowance. A pass may be late by its whole period,
// which only doubles the expired records. The first pass has no period, so it is measured against slowestPace.
func (p *pass) lag(o Options) time.Duration {
	allowed := cmp.Or(p.Period, min(time.Duration(p.Done.kept())*slowestPace, longestFirstPass))
	return max(0, time.Since(p.due(o))-allowed)
}

// backlog returns how many records the pass has removed beyond a normal amount: twice as many as the previous pass, or
// a fifth of those examined if that is more.
func (p *pass) backlog() int64 {
	return max(0, p.Done.Removed-max(2*p.Last.Removed, p.Done.Examined/5))
}

// speedLimit returns the maximum work per second, in examined records. Without a limit, the first pass and a late one
// would run at full speed and delay the consumers. The limit rises with the backlog and with the growth of the store,
// so that the loop catches up however fast records are added or expire.
func (p *pass) speedLimit() float64 {
	limit := float64(baseSpeed)
	if p.Period > 0 {
		limit = max(limit, catchUpFactor*p.Last.cost()/p.Period.Seconds())
	}
	growth := max(0, p.Done.Examined-p.Last.Examined)
	return limit * (1 + float64(p.backlog())/backlogPerSpeedup + float64(growth)/growthPerSpeedup)
}

// shortestStep returns the minimum time from the start of a step with this result to the start of the next one.
func (p *pass) shortestStep(r store.SweepResult) time.Duration {
	work := counts{int64(r.Examined), int64(r.Removed)}.cost()
	return time.Duration(work / p.speedLimit() * float64(time.Second))
}

// next plans the pass that follows this one. Added records count like removed ones, because they show the rate of a
// store that is still filling.
func (p *pass) next() pass {
	took := time.Since(p.start)
	kept := float64(p.Done.kept())
	period := float64(max(took, time.Minute)) // One pass is not enough to measure a rate.
	if p.Period > 0 {
		length := float64(max(took, p.Period, shortestPass))
		// A pass removes more after a long pass than after a short one, so use the mean of the last two.
		removalRate := float64(max((p.Done.Removed+p.Last.Removed)/2, 1)) / length
		growthRate := float64(p.Done.Examined-p.Last.kept()) / float64(max(took, shortestPass))
		period = kept / passesPerRetention / max(removalRate, growthRate)
		period = min(period, max(maxSlowdown*length, float64(time.Minute)))
	}
	period = min(period, kept*float64(slowestPace))
	return pass{Last: p.Done, Period: max(time.Duration(period), 1), start: time.Now()}
}
