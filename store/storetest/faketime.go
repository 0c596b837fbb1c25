//go:build go1.25

package storetest

import (
	"testing"
	"testing/synctest"
)

func withFakeTime(t *testing.T, f func(*testing.T)) { synctest.Test(t, f) }
