package sizing

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/report"
)

// Forecast predicts the memory use of a store from the new records that its consumers have counted, by topic.
type Forecast map[string]*traffic

// day is how far back the reports of consumers reach, in minutes.
const day = 24 * 60

// traffic holds the new records of one topic.
type traffic struct {
	parts      []Part           // of one record, the one that lives longest first
	lastMinute float64          // records of the latest 60 seconds
	minutes    [day + 1]float64 // records of each minute of the clock, the current one first
	elapsed    float64          // how much of the current minute is over, 0 to 1
}

// NewForecast counts each successful run in the reports as a new record. The function parts describes a topic's record.
func NewForecast(reports []report.Report, now time.Time, parts func(topic string) []Part) Forecast {
	f := Forecast{}
	minute := now.Truncate(time.Minute)
	for _, r := range reports {
		var ran int64
		for _, counts := range r.Topics {
			ran += counts.Ran
		}
		for topic, counts := range r.Topics {
			if f[topic] == nil {
				f[topic] = &traffic{parts: parts(topic), elapsed: now.Sub(minute).Minutes()}
			}
			share := float64(counts.Ran) / float64(max(ran, 1)) // a report does not count its minutes by topic
			for i, n := range r.Minutes {
				if age := max(int(minute.Sub(r.Hour).Minutes())-i, 0); age <= day {
					f[topic].minutes[age] += share * float64(n[0])
				}
			}
		}
	}
	for _, r := range report.Latest(reports) {
		for topic, counts := range r.LastMinute {
			if r.Alive() && f[topic] != nil {
				f[topic].lastMinute += float64(counts.Ran)
			}
		}
	}
	return f
}

// Rate returns the new records a second that the forecast expects.
func (f Forecast) Rate() (rate float64) {
	for _, t := range f {
		rate += t.rate()
	}
	return rate
}

// Records returns how many records the store holds at the expected rate, or now if that is more.
func (f Forecast) Records() (records float64) {
	for _, t := range f {
		retention := t.parts[0].Lifetime
		records += max(t.rate()*retention.Seconds(), t.count(retention.Minutes()))
	}
	return records
}

// Enlarge adds bytes to the size of every record.
func (f Forecast) Enlarge(bytes float64) {
	for _, t := range f {
		t.parts[0].Bytes += bytes
	}
}

// Peak returns the most bytes that a server will use until the longest retention is over, and when it first uses more
// than limit; full is 0 if it never does. The argument used is the server's current memory use in bytes, and share is
// its fraction of all records. Peak assumes that memory beyond the counted records is other data, which does not grow.
func (f Forecast) Peak(used, limit, share float64) (peak float64, full time.Duration) {
	const steps = 200
	var longest time.Duration
	for _, t := range f {
		for _, p := range t.parts {
			longest = max(longest, p.Lifetime)
		}
	}
	held, _ := f.bytesAfter(0)
	other := max(used-share*held, 0)
	for i := range time.Duration(steps) {
		after := longest / steps * (i + 1)
		old, added := f.bytesAfter(after)
		peak = max(peak, other+min(share*old, used)+share*added)
		if peak > limit && full == 0 {
			full = after
		}
	}
	return max(peak, used), full
}

// bytesAfter returns the bytes that records take after a time: those that exist already, and those that are added.
func (f Forecast) bytesAfter(after time.Duration) (old, added float64) {
	for _, t := range f {
		for _, p := range t.parts {
			old += p.Bytes * t.count((p.Lifetime - after).Minutes())
			added += p.Bytes * t.rate() * min(after, p.Lifetime).Seconds()
		}
	}
	return old, added
}

// rate returns the records a second of the latest minute. If records are kept for a day or more, a daily peak must not
// count as the rate of the whole day. So rate subtracts the amount by which the traffic at this time yesterday exceeded
// the daily average.
func (t *traffic) rate() float64 {
	perMinute := t.lastMinute
	if t.parts[0].Lifetime.Minutes() >= day {
		average := t.sum(day) / day
		perMinute = min(perMinute, average+max(perMinute-t.yesterday(), 0))
	}
	return perMinute / 60
}

// yesterday returns the records a minute at this time of the previous day.
func (t *traffic) yesterday() float64 { return (t.sum(day) - t.sum(day-10)) / 10 }

// count returns the records of the latest minutes. If the topic was in use a day ago, it assumes that the days before
// were like the last one.
func (t *traffic) count(minutes float64) float64 {
	if minutes > day && t.yesterday() > 0 {
		return t.sum(day) * minutes / day
	}
	return t.sum(minutes)
}

// sum returns the records that were counted in the latest minutes.
func (t *traffic) sum(minutes float64) (records float64) {
	length := t.elapsed
	for i := 0; i < len(t.minutes) && minutes > 0; i++ {
		records += t.minutes[i] * minutes / max(minutes, length)
		minutes -= length
		length = 1
	}
	return records
}
