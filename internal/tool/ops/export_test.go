package ops

// Tests check for these errors.
var (
	ErrNeedsForce = errNeedsForce
	ErrNoConsumer = errNoConsumer
	ErrNoMessage  = errNoMessage
)
