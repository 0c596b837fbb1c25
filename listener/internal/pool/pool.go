// Package pool keeps slices for the next delivery. Use this for large elements that every
// message needs and nobody sees afterwards.
package pool

import (
	"slices"
	"sync"
)

// Of keeps slices of T. The zero value is ready, and safe for concurrent use.
type Of[T any] struct{ slices sync.Pool }

// Take returns n zero elements. You may append to them.
func (p *Of[T]) Take(n int) *[]T {
	s, _ := p.slices.Get().(*[]T)
	if s == nil {
		s = new([]T)
	}
	*s = slices.Grow(*s, n)[:n]
	return s
}

// Give takes s back. Keep no pointer into it.
func (p *Of[T]) Give(s *[]T) {
	clear(*s)
	*s = (*s)[:0]
	p.slices.Put(s)
}
