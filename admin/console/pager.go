package console

import (
	"maps"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// pager says which rows of a list a page shows. They are counted from 0.
type pager struct{ Start, End, Total int }

// newPager returns the page that starts at row start, or the last page if the list has become too short for that.
func newPager(start, total int) pager {
	lastStart := max(total-1, 0) / maxShown * maxShown
	start = min(start, lastStart)
	return pager{Start: start, End: min(start+maxShown, total), Total: total}
}

// FirstRow is the number of the first row on the page, counted from 1.
func (p pager) FirstRow() int { return p.Start + 1 }

// PreviousStart is where the previous page starts.
func (p pager) PreviousStart() int { return max(p.Start-maxShown, 0) }

// start returns the first row that the form requests.
func (v *view) start() int {
	start, _ := strconv.Atoi(v.Form.Get("start")) // Anything but a number means the first page.
	return min(max(start, 0), maxCounted)
}

// showPage gives the view the page of all entries that its form asks for.
func (v *view) showPage(all []ops.Entry) {
	v.Pager = newPager(v.start(), len(all))
	v.Entries = all[v.Pager.Start:v.Pager.End]
}

// PageAt returns the URL of the page of this list that starts at row start.
func (v *view) PageAt(start int) string {
	q := maps.Clone(v.Form)
	q.Del("page") // Only the stream of updates has it.
	q.Del("seen") // A form that is shown again has it, and it can be too long for a URL.
	q.Set("start", strconv.Itoa(start))
	return "?" + q.Encode()
}
