package health

import "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/diag"

// Finding is the result of one check of a consumer or its brokers.
type Finding = diag.Finding

// Problem returns a finding on which somebody must act.
func Problem(check, what, why, fix string) Finding {
	return Finding{Level: diag.Problem, Check: check, What: what, Why: why, Fix: fix}
}
