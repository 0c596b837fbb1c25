package store

// As finds an optional interface of s: [Inspector], [Monitor], [StepTransactor], [Sweeper], or one that
// you declare for a driver's method such as Check. If s itself lacks the interface, As looks into the store that s
// wraps, which its method Unwrap() Store returns. The outermost store that has the interface wins.
//
// Use a type assertion for [Transactor]: a transaction claims a key, so it must not bypass a wrapper.
func As[T any](s Store) (ability T, ok bool) {
	for s != nil {
		ability, ok = s.(T)
		if ok {
			return ability, true
		}
		wrapper, wraps := s.(interface{ Unwrap() Store })
		if !wraps {
			break
		}
		s = wrapper.Unwrap()
	}
	return ability, false
}
