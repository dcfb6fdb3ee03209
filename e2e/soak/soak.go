// Package soak has the marks that give a test to `make soak` or `make test RACE=1`. Package catalog finds them in
// the source, so a mark must stand in the test function itself.
package soak

import (
	"runtime/debug"
	"slices"
	"testing"
)

// Mark says how a long test runs. Without one, `make soak` and `make test-changed` run it with programs that are built
// as in a release.
type Mark int

const (
	// Raced tests have the race detector, also in the programs that they start.
	Raced Mark = iota
	// Upgrade tests begin with the last release. `make test-upgrade` runs them, for every change.
	Upgrade
	// Full tests run only in `make soak FULL=1`.
	Full
	// Host tests boot real machines. `make test-host` runs them, as a part of `make soak`.
	Host
	// Story tests show one promise of the README in about a minute. `make test-stories` runs them, for every change.
	Story
	// Sequential tests are slow, and do one thing after the other, so the race detector would only make them slower.
	// `make test RACE=1` runs them without it, for every change.
	Sequential
)

// Only marks a test that `make test` skips.
func Only(t testing.TB, _ ...Mark) {
	t.Helper()
	if testing.Short() {
		t.Skip("make soak runs it")
	}
}

// Again marks a test that `make test` runs in short, and `make soak` at full length.
func Again(testing.TB, ...Mark) {}

// Alone marks a long test beside which no other one may run, and says why.
func Alone(t testing.TB, why string) {
	t.Helper()
	t.Log("it runs alone:", why)
}

// Slow marks a test outside of the subjects of e2e that `make test` has no time for. `make test RACE=1` runs it, for
// every change.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() && !hasRaceDetector() {
		t.Skip("make test RACE=1 runs it")
	}
}

// Race reports whether the programs that a test starts get the race detector. They do if the test has it and runs at
// full length.
func Race() bool {
	return hasRaceDetector() && !testing.Short()
}

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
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
