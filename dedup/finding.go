package dedup

// Finding is the result of one check of a consumer, its store or its broker. Functions named Examine return findings,
// and "dedupctl doctor" prints them. A finding that is "ok" has no Why and no Fix.
type Finding struct {
	Level string `json:"level"`         // "ok", "warning", "problem" if somebody must act, or "unknown" if not checked
	Check string `json:"check"`         // the name of the check, such as "latency"
	What  string `json:"what"`          // what the check has found
	Why   string `json:"why,omitempty"` // why it matters
	Fix   string `json:"fix,omitempty"` // the command or setting that helps
}
