package admin

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// ErrNoAudit is returned by [Admin.Audit] for a consumer group that cannot be audited.
var ErrNoAudit error = catalog.NoAudit

// AuditOptions specifies which messages [Admin.Audit] checks. Only Since is required.
type AuditOptions struct {
	Since time.Time // check the messages that the broker stored at or after this time
	Topic string    // "" for all of the consumer's topics
	Rate  int       // messages to read per second; 0 means no limit

	Each func(AuditedMessage) // called once per message, in no particular order
}

// AuditedMessage describes the outcome of one message. Its JSON form is a line of input for dedupctl replay --from.
type AuditedMessage struct {
	// Status is "done", "pending", "retrying", "dead", "dismissed", "filtered", "cannot_tell" or "unaccounted".
	// [AuditReport] explains them.
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"` // always set for "cannot_tell"

	// Lost is true if the status is "cannot_tell" or "retrying", and record loss is the only known reason why the message
	// has no done record. It is set only for a store with transactions; see [Change].EffectsLost.
	Lost bool `json:"lost,omitempty"`

	Topic     string    `json:"topic"`
	Queue     string    `json:"queue"`
	Offset    int64     `json:"offset"`
	MessageID string    `json:"message_id"`    // set by the producer, so escape it before printing
	Key       string    `json:"key,omitempty"` // as in the log; "" if it has none
	Stored    time.Time `json:"stored"`
}

// AuditReport holds the number of messages with each status.
type AuditReport struct {
	Done        int `json:"done"`        // the key is done, by this message or by a duplicate
	Pending     int `json:"pending"`     // the group has not committed its offset yet
	Retrying    int `json:"retrying"`    // it is running or waiting for a retry
	Dead        int `json:"dead"`        // it is an open dead letter
	Dismissed   int `json:"dismissed"`   // an operator dismissed it
	Filtered    int `json:"filtered"`    // the consumers did not subscribe to its tag
	CannotTell  int `json:"cannot_tell"` // it may or may not have run
	Unaccounted int `json:"unaccounted"` // the group is past it, but there is no sign that it was delivered

	Reasons map[string]int `json:"reasons,omitempty"` // CannotTell by reason
	Unseen  []string       `json:"unseen,omitempty"`  // what was not read, and whether a gap may start earlier
}

// Audit reads the consumer's topics and determines the outcome of each message. It requires Options.Application and
// Options.Broker, and changes nothing in the store or on the broker. See docs/dedupctl.md#audit.
//
// Audit waits a minute before reporting a message as unaccounted, because consumers need time to save their failures.
// An unaccounted message may have been handled without this library (after a rollback, say); see [Change].NeverRan.
//
// Anything that cannot be read from the broker is listed in the report's Unseen field. If Audit returns an error, for
// example because the store is down, the report covers only the messages classified so far.
func (a *Admin) Audit(ctx context.Context, o AuditOptions) (AuditReport, error) {
	r, err := a.ops().Audit(ctx, o.internal())
	return auditReportOf(r), err
}

func (o AuditOptions) internal() ops.AuditOptions {
	to := ops.AuditOptions{Since: o.Since, Topic: o.Topic, Rate: o.Rate}
	if o.Each != nil {
		to.Each = func(m ops.AuditedMessage) { o.Each(AuditedMessage(m)) }
	}
	return to
}

func auditReportOf(r ops.AuditReport) AuditReport {
	return AuditReport{
		Done: r.Done, Pending: r.Pending, Retrying: r.Retrying, Dead: r.Dead, Dismissed: r.Dismissed,
		Filtered: r.Filtered, CannotTell: r.CannotTell, Unaccounted: r.Unaccounted,
		Reasons: r.Reasons, Unseen: catalog.Go.Texts(r.Unseen),
	}
}
