package admin

// Tests check for these errors.
var (
	ErrNoConsumer = errNoConsumer
	ErrNoMessage  = errNoMessage
)
