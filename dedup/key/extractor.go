package key

import "errors"

// An Extractor extracts the business key from a message. Create one with [JSON], [Keys], [Property], [Body],
// [Template], [FirstOf] or [Func]. It is immutable and safe for concurrent use.
type Extractor struct {
	extract    func(*Message) (string, error) // nil if the extractor is invalid
	expression string                         // "" for a custom function
	err        error                          // why the extractor is invalid

	// fromValidJSON is set by JSON. It is extract without the check of the body, which takes most of the time.
	fromValidJSON func(*Message) (string, error)
}

var errNoFunction = errors.New("the extractor has no function: pass one to key.Func, or use key.JSON")

// Func returns an extractor that calls your own function, which must not be nil. The listener calls f before the
// handler, from many goroutines concurrently, and sometimes twice for one delivery. The listener also adds the tag to
// the key, unless KeyWithoutTag is set.
//
// Return "" for a message without a key. Options.MissingKey determines what happens when f returns "" or an error. Do
// not retain or modify the message, and do not append to its body. Return a copy, such as string(m.Body), and not an
// unsafe string that points into the body.
//
// Wrap an error with dedup.RetryAfter or dedup.NotStarted to have the message retried, regardless of MissingKey. Either
// counts toward the retry limit. Wrap it with dedup.Permanent to dead-letter the message immediately.
//
// The library cannot inspect f, even if f only calls another extractor. Changes to f are therefore not detected, and
// dedupctl cannot compute its keys. In the store and in logs, this key setting appears as "custom".
func Func(f func(*Message) (string, error)) *Extractor { return &Extractor{extract: f} }

// Extract returns the business key of m, or "" if m has none. It returns an error if the key cannot be read, or if the
// extractor is invalid.
func (e *Extractor) Extract(m *Message) (string, error) {
	if e.extract == nil {
		_, err := e.Expression()
		return "", err
	}
	return e.extract(m)
}

// Expression returns the key expression from which [Parse] builds e. It returns "" if e is nil or calls a custom
// function. It returns an error if e was created with an empty name or path, a bad template or a nil function.
func (e *Extractor) Expression() (string, error) {
	switch {
	case e == nil:
		return "", nil
	case e.err != nil:
		return "", e.err
	case e.extract == nil:
		return "", errNoFunction
	}
	return e.expression, nil
}

// builtin returns an extractor of this package, with the text that describes it, such as json:order.no.
func builtin(expression string, extract func(*Message) (string, error)) *Extractor {
	return &Extractor{extract: extract, expression: expression}
}

// invalid returns an extractor that the listeners reject for the given reason.
func invalid(reason string) *Extractor { return &Extractor{err: errors.New(reason)} }
