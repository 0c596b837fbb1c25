package rule

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// LoadSteps returns the saved steps to the owner of the claim.
func (r *Record) LoadSteps(t store.Owner, now int64) (store.Steps, error) {
	if !r.ownedBy(t, now) {
		return "", store.ErrNotOwner
	}
	return r.Steps, nil
}

// SaveSteps replaces the steps for the owner of the claim, if the new ones have a higher version or are identical
// to the saved ones.
func (r *Record) SaveSteps(t store.Owner, steps store.Steps, now int64) (changed bool, err error) {
	saved, _ := r.Steps.Split()
	version, _ := steps.Split()
	outdated := version <= saved && steps != r.Steps
	if !r.ownedBy(t, now) || outdated {
		return false, store.ErrNotOwner
	}
	r.Steps = steps
	return true, nil
}
