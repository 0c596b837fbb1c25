package rule

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// LoadSteps returns the saved steps to the owner of the claim.
func (r *Record) LoadSteps(t store.Owner, now int64) (store.Steps, error) {
	if !r.ownedBy(t, now) {
		return "", store.ErrNotOwner
	}
	return r.Steps, nil
}

// SaveSteps replaces the steps for the owner of the claim, unless the saved ones have a higher version.
func (r *Record) SaveSteps(t store.Owner, steps store.Steps, now int64) (changed bool, err error) {
	saved, _ := r.Steps.Split()
	version, _ := steps.Split()
	if !r.ownedBy(t, now) || saved > version {
		return false, store.ErrNotOwner
	}
	r.Steps = steps
	return true, nil
}
