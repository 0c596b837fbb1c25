//go:build unix

package main

import (
	"io"
	"testing"
	"time"
)

func BenchmarkACommand(b *testing.B) {
	c, err := newExecHandler("true", time.Second, &tool{stdout: io.Discard, stderr: io.Discard})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := c.handle(b.Context(), message{}); err != nil {
			b.Fatal(err)
		}
	}
}
