package reconcile

// Remember bounds a generation of notes, before the first pass.
func (r *Reconciler) Remember(size int) { r.known = newMemory(size) }

// Remembered is how many keys the reconciler has in its memory.
func (r *Reconciler) Remembered() int { return len(r.known.young) + len(r.known.old) }

// The bounds of Options.
const (
	MaxEvery      = maxEvery
	MaxPerPass    = maxPerPass
	MinLease      = minLease
	MaxLease      = maxLease
	MaxRetryAgain = maxRetryAgain
)
