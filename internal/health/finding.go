package health

import "github.com/rocketmq-dedup/rocketmq-dedup-go/admin"

// Finding is the result of one check of a consumer or its brokers.
type Finding = admin.Finding

// Problem returns a finding on which somebody must act.
func Problem(check, what, why, fix string) Finding {
	return Finding{Level: admin.Problem, Check: check, What: what, Why: why, Fix: fix}
}
