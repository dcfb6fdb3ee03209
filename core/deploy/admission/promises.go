package admission

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// promises finds what a declaration promises, and its compute driver cannot keep. docs/reference/drivers.md has the
// table.
type promises struct {
	*sharing
	service *Proposed
}

// warnOfPromises adds these to the plan. It refuses none, because the service runs without them, and because an older
// driver may have a feature without declaring it.
func warnOfPromises(r state.Reader, p *Proposal) error {
	shared := newSharing(r, p)
	for s := range p.changes {
		if err := state.CheckMounted(r, s.Name); err != nil {
			p.warn(s.Name, "%v", err)
		}
		if isReplacing(*s) {
			c := promises{shared, s}
			c.warnOfSilentTargets()
			c.warnOfFreeze()
			c.warnOfLocks()
			c.warnOfPatching()
		}
	}
	return nil
}

// driverLacks returns a reason unless the driver has one of some capabilities.
func (c promises) driverLacks(capabilities ...sdk.Capability) string {
	driver := c.service.Spec.Compute.Driver
	if slices.ContainsFunc(capabilities, func(one sdk.Capability) bool { return DriverCan(c.r, driver, one) }) {
		return ""
	}
	return fmt.Sprintf("the driver %s lacks the capability %q", driver, capabilities[0])
}

// targets yields the targets that could run the service, with the names of their nodes.
func (c promises) targets(yield func(string, core.Target) bool) {
	compute := c.service.Spec.Compute
	for _, name := range sortedSet(planning.NodesFor(c.r, c.service.Spec)) {
		node, _ := state.Nodes.Get(c.r, name)
		for _, t := range node.Targets {
			isUsed := t.Driver == compute.Driver && t.Name == cmp.Or(compute.Target, t.Name)
			if isUsed && !yield(name, t) {
				return
			}
		}
	}
}

// targetLacks returns the reason of the first target that could run the service, and lacks a feature.
func (c promises) targetLacks(feature func(core.Unsupported) string) string {
	for node, t := range c.targets {
		if why := feature(t.Unsupported); why != "" {
			return "on node " + node + ", " + why
		}
	}
	return ""
}

// warnOfSilentTargets says that the other warnings about data may be missing: only a healthy target tells its limits.
func (c promises) warnOfSilentTargets() {
	var why string
	for node, t := range c.targets {
		if t.Healthy {
			return
		}
		why = "on node " + node + ": " + t.Reason
	}

	if why != "" && len(c.service.Spec.Volumes) > 0 {
		c.p.warn(c.service.Name, "no target is healthy, so it is unknown whether file locks and freezes work for its "+
			"volumes (%s)", why)
	}
}

func (c promises) warnOfFreeze() {
	s := c.service
	if !slices.ContainsFunc(s.Spec.Volumes, func(v core.VolumeSpec) bool { return v.Source == "" && !v.ReadOnly }) {
		return
	}
	why := cmp.Or(c.driverLacks(sdk.CapFreeze), c.targetLacks(func(u core.Unsupported) string { return u.Freeze }))
	if why == "" {
		return
	}

	warn := func(effect string) { c.p.warn(s.Name, "its instances cannot be frozen, so %s: %s", effect, why) }
	switch s.Spec.SnapshotWay(state.AnyVolume) {
	case "":
		warn("each backup or volume snapshot replaces them")
	case core.SnapshotByFreeze:
		warn("its backups and volume snapshots fail")
	}

	for _, member := range c.groupOf(s.Name) {
		wanted, _ := c.specOf(member).Replication()
		if wanted.Copies > 1 {
			warn("the copies of its volumes stay empty, except on btrfs")
		}
		if wanted.Failover == core.FailoverAuto {
			warn("they cannot be fenced, and a failover needs an operator")
		}
	}
}

func (c promises) warnOfLocks() {
	for _, v := range c.service.Spec.Volumes {
		if v.ReadOnly || !v.Shared && v.From == "" {
			continue
		}
		if why := c.targetLacks(func(u core.Unsupported) string { return u.Locks }); why != "" {
			c.p.warn(c.service.Name, "file locks do not work on the shared volume %q, so two writers can damage a "+
				"database such as SQLite: %s", v.Name, why)
		}
	}
}

// warnOfPatching is silent in a cluster that does not look for vulnerabilities.
func (c promises) warnOfPatching() {
	s := c.service
	if why := c.driverLacks(sdk.CapVersions); why != "" && s.patch != nil && s.patch.Follow != "" {
		c.p.warn(s.Name, "follow finds no newer versions: %s", why)
	}

	matching, _ := state.Matchings.Get(c.r, core.MatchingObject)
	isWanted := s.patch != nil || len(matching.Advisories) > 0
	sbom, _ := state.SBOMs.Get(c.r, core.BillID(s.Spec.Compute.Driver, s.Spec.Artifact.Digest))
	if !isWanted || s.Spec.Artifact.Digest == "" || sbom.Document != "" && !sbom.IsOutdated() {
		return
	}

	why := cmp.Or(c.driverLacks(sdk.CapContents, sdk.CapArtifacts), c.targetLacks(support.ScanGap(s.image)))
	if can(c.r, core.DriverCompute, s.Spec.Compute.Driver, sdk.CapRecipes) {
		why = support.RecipeGap
	}
	if why != "" {
		c.p.warn(s.Name, "its artifact cannot be scanned, so its vulnerabilities are unknown until "+
			"`instar sbom import FILE -of %s`: %s", s.Name, why)
	}
}
