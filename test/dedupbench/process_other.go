//go:build !unix

package main

import (
	"os/exec"
	"time"
)

// processCPU returns 0, because the CPU time is measured only on Unix.
func processCPU() time.Duration { return 0 }

func isolate(*exec.Cmd) {}
