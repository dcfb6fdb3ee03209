package ensembles

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Each ensemble has data of its own. So a plan warns when callers move to another one, and when a new one looks like
// an old one under another name.

// warnOfSwitch warns of host names that will lead to another ensemble. The revert of a commit is enough for that.
func (c *checker) warnOfSwitch(d *core.Declared) {
	svc, _ := state.Services.Get(c.r, d.Name)
	active, _ := state.Revisions.Get(c.r, core.RevisionID(d.Name, svc.Active))

	for _, host := range slices.Sorted(maps.Keys(d.Spec.Names)) {
		from, to := state.EnsembleOf(c.r, active.Spec.Names[host]), c.ensembleOf(d.Spec.Names[host])
		if from == nil || to == nil || from.Name == to.Name {
			continue
		}

		kind := "the ensemble"
		if since := c.hasDataSince(to); !since.IsZero() && since.Before(c.hasDataSince(from)) {
			kind = "the OLDER ensemble"
		}
		warning := fmt.Sprintf("its calls move from the ensemble %s to %s %s, which has data of its own; "+
			"what is only in %[1]s stays there", from.Name, kind, to.Name)
		if !slices.Contains(c.warnings[d.Name], warning) {
			c.warn(d.Name, "%s", warning)
		}
	}
}

// hasDataSince returns when the oldest volume of an ensemble was created; zero: it has none.
func (c *checker) hasDataSince(e *core.EnsembleSpec) time.Time {
	var times []time.Time
	for _, member := range e.Members() {
		for _, vol := range state.Volumes.By(c.r, state.ByService, member) {
			if vol.Exists() {
				times = append(times, vol.Created)
			}
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// warnOfRename names the data of each ensemble that the set does not declare, and that a new one resembles.
func (c *checker) warnOfRename(d *core.Declared) {
	e := d.Spec.Ensemble
	if e == nil || d.Name != e.Members()[0] || !c.hasDataSince(e).IsZero() {
		return
	}

	left := map[string][]string{} // ids of volumes, by ensemble
	for id, vol := range state.Volumes.All(c.r) {
		if !vol.Exists() || c.declared(vol.Service) != nil || !c.mayRead(vol.Service) {
			continue
		}
		if name := c.similarEnsemble(&vol, &d.Spec); name != "" {
			left[name] = append(left[name], id)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(left)) {
		c.warn(d.Name, "the ensemble %s starts with empty volumes. The data of the similar ensemble %s stays in %s; "+
			"if you meant that ensemble, keep its name", e.Name, name, english.And(slices.Sorted(slices.Values(left[name]))))
	}
}

// similarEnsemble returns the ensemble of a volume if that runs the same program as a spec, with the volume at the same
// place. Of a deleted ensemble, only the place is known.
func (c *checker) similarEnsemble(vol *core.Volume, s *core.Spec) string {
	isAtPlace := func(v core.VolumeSpec) bool { return v.Source == "" && v.Name == vol.Name && v.Path == vol.Path }
	if !slices.ContainsFunc(s.Volumes, isAtPlace) {
		return ""
	}

	// The ports tell programs apart, and outlast a new version or new arguments.
	owner, exists := state.DesiredService(c.r, vol.Service)
	if exists && owner.Spec.Ensemble != nil {
		if slices.EqualFunc(owner.Spec.Ports, s.Ports, func(a, b core.Port) bool { return a.Name == b.Name }) {
			return owner.Spec.Ensemble.Name
		}
		return ""
	}

	if name, isOfEnsemble := strings.CutPrefix(vol.Group, "ensemble "); isOfEnsemble {
		return name
	}
	return ""
}
