// Package pool has memory ready for a delivery. Use this when a profile shows that every
// message waits for memory.
package pool

import (
	"slices"
	"sync"
)

// Slices keeps slices of T for their next user. The zero value is ready, and safe for concurrent use.
type Slices[T any] struct{ slices sync.Pool }

// Take returns n zero elements. You may append to them.
func (p *Slices[T]) Take(n int) *[]T {
	s, _ := p.slices.Get().(*[]T)
	if s == nil {
		s = new([]T)
	}
	*s = slices.Grow(*s, n)[:n]
	return s
}

// Give takes s back. Retention no pointer into it.
func (p *Slices[T]) Give(s *[]T) {
	clear(*s)
	*s = (*s)[:0]
	p.slices.Put(s)
}
