// Package soak lets tests check whether they run in `make soak`, which has time for long tests, or in `make test`.
package soak

import (
	"runtime/debug"
	"slices"
	"testing"
)

// Only skips a test in `make test`.
func Only(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("make soak runs it")
	}
}

// Race reports whether the programs that a test starts get the race detector. They do if the test has it and runs at full
// length.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && !testing.Short() && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Few returns all cases in `make soak`, and otherwise n of them, evenly distributed.
func Few[T any](all []T, n int) []T {
	if !testing.Short() || n >= len(all) {
		return all
	}
	some := make([]T, n)
	for i := range some {
		some[i] = all[i*(len(all)-1)/(n-1)]
	}
	return some
}
