package store

import (
	"fmt"
	"strconv"
)

// Steps is what a handler has saved about the steps of an unfinished key. It begins with eight decimal digits, its
// version, which rises with every save. The rest is any bytes, which stores keep unchanged. "" means no steps.
type Steps string

// MaxSteps is the largest length of [Steps] in bytes.
const MaxSteps = 16_000

const versionDigits = 8

// NewSteps returns the Steps with the given version, from 1 to 99,999,999, and data.
func NewSteps(version int, data string) Steps {
	return Steps(fmt.Sprintf("%0*d%s", versionDigits, version, data))
}

// Split returns the version and the data. The version is 0 if s does not begin with one.
func (s Steps) Split() (version int, data string) {
	if len(s) < versionDigits {
		return 0, ""
	}
	n, _ := strconv.ParseUint(string(s[:versionDigits]), 10, 32) // anything but digits gives 0
	return int(n), string(s[versionDigits:])
}

// Validate reports steps that have no version or are too long. Its errors wrap [ErrInvalid].
func (s Steps) Validate() error {
	if version, _ := s.Split(); version == 0 || len(s) > MaxSteps {
		return fmt.Errorf("%w: Steps has version %d and %d bytes, want a version from 1 and %d bytes at most",
			ErrInvalid, version, len(s), MaxSteps)
	}
	return nil
}
