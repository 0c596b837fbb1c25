//go:build unix && !linux

package runner

import "os"

// anonymousFile returns an empty temporary file that has no name.
func anonymousFile() (*os.File, error) { return unlinkedTempFile() }
