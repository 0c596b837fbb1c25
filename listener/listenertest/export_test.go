package listenertest

// Failure is the error of one failed run.
type Failure = failure
