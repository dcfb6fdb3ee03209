package spec

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// The defaults of a service.
const (
	defaultCount     = 1
	defaultGrace     = 10 * time.Second
	defaultScaleMin  = 1
	defaultTolerance = 0.1
	defaultZone      = "UTC"
)

// Normalise brings a declaration into the canonical form for its digest: with defaults, sorted lists, canonical host
// names and paths, and configuration as canonical JSON. It is idempotent, and does not change invalid values.
//
// An empty rollout gets all defaults. In any other rollout, 0 is a value for bake (no bake) and keep_previous (retire
// at once).
func Normalise(d *core.Declared) {
	s := &d.Spec
	s.Artifact.Checksum = strings.ToLower(s.Artifact.Checksum)
	s.Compute.Config = normalConfig(s.Compute.Config)
	s.Ports = sorted(s.Ports, func(a, b core.Port) int { return strings.Compare(a.Name, b.Name) })
	if len(s.Env) == 0 {
		s.Env = nil
	}
	normaliseMounts(s)
	normaliseSecrets(s)
	normaliseVolumes(s)
	s.Routes = sorted(s.Routes, func(a, b core.RouteSpec) int { return strings.Compare(a.Name, b.Name) })
	for i := range s.Routes {
		normaliseRoute(&s.Routes[i])
	}
	normaliseRollout(s)
	s.Health = sorted(s.Health, nil)
	for i := range s.Health {
		normaliseHealth(&s.Health[i], s.Rollout.Strategy)
	}
	normaliseEnsemble(s)
	normalisePlacement(s)
	normaliseMetrics(s)
	normaliseTasks(s)
	normaliseNeighbours(s)
	d.Scale = normalScale(d.Scale)
	d.Patch = normalPatch(d.Patch)
	s.Grace = defaulted(s.Grace, defaultGrace)
}

// sorted returns a sorted copy, or nil for an empty list. With a nil compare it keeps the order.
func sorted[T any](list []T, compare func(a, b T) int) []T {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list)
	if compare != nil {
		slices.SortStableFunc(list, compare)
	}
	return list
}

func defaulted(d core.Duration, fallback time.Duration) core.Duration {
	return cmp.Or(d, core.Duration(fallback))
}
