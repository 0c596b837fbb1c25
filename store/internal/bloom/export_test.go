package bloom

import "reflect"

// Offset is how many bytes the blocks begin after the start of a cache line.
func (f *Filter) Offset() uintptr { return reflect.ValueOf(&f.blocks[0]).Pointer() % blockBytes }
