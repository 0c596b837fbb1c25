package settings

import "time"

// minOrderlyRetention makes records last until another consumer has taken over the queue of a crashed one. That takes
// up to 60 seconds for the queue's lock to expire, and up to 20 more for the next rebalance.
const minOrderlyRetention = 2 * time.Minute

// CheckOrderly returns an error for each field of a policy with which an orderly consumer cannot keep order.
func CheckOrderly(retention time.Duration, onStoreDown string) (errs []*FieldError) {
	if retention < minOrderlyRetention {
		errs = append(errs, Invalid("Retention", retention, "want %v or more: after a crash, finished messages come "+
			"again for that long, and would run after their successors", minOrderlyRetention))
	}
	if onStoreDown == "run" {
		errs = append(errs, Invalid("OnStoreDown", onStoreDown,
			"RunUnprotected can repeat a message after its successors: leave it out for an orderly consumer"))
	}
	return errs
}

// BlockedAfter is how long an ordered queue must wait for one message before dedupctl stuck and the page list it.
const BlockedAfter = 10 * time.Second
