package filter

import (
	"reflect"
	"time"
)

// Offset is how many bytes the blocks begin after the start of a cache line.
func (f *Bloom) Offset() uintptr { return reflect.ValueOf(&f.blocks[0]).Pointer() % blockBytes }

// Hurry has Run look more often than options allow.
func (k *Manager) Hurry(every time.Duration) { k.options.Every = every }
