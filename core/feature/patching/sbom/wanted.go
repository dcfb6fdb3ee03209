// Package sbom creates an SBOM for each artifact that services run. One node that has the artifact creates
// the SBOM, once. The SBOM is stored by the digest of the artifact, and compared with every new advisory.
package sbom

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// wanted is an artifact that needs an SBOM.
type wanted struct {
	driver   string
	artifact core.Artifact
	nodes    []string // nodes with instances of it
}

func (w *wanted) id() string { return core.BillID(w.driver, w.artifact.Digest) }

// wantedKinds are the kinds of objects that decide which SBOMs are due, and on which node.
var wantedKinds = []core.Kind{
	core.KindService, core.KindRollout, core.KindInstance, core.KindInstanceStatus, core.KindPatch, core.KindBill,
	core.KindNode, core.KindNodeStatus, core.KindMember, core.KindCluster, core.KindPatching,
}

// derivedArtifacts does not depend on statuses, which are most changes.
var derivedArtifacts = state.Derive(state.ScannedArtifacts, core.KindService, core.KindRevision, core.KindRollout,
	core.KindInstance, core.KindPatch, core.KindPatching)

// wantedOf returns the artifacts that services need, by the ids of their SBOMs.
func wantedOf(r state.Reader) map[string]*wanted {
	return selectWanted(r, func(string) bool { return true })
}

// openOf is wantedOf without the artifacts whose SBOM a node certainly does not create. Usually none is left.
func openOf(r state.Reader, node string) map[string]*wanted {
	own, _ := state.Nodes.Get(r, node)
	return selectWanted(r, func(id string) bool {
		sbom, there := state.SBOMs.Get(r, id)
		needsScanner := there && sbom.Again.IsZero()
		return !isFinal(r, &sbom) && (own.Scans || !needsScanner)
	})
}

// isFinal reports whether no scan needs to replace an SBOM.
func isFinal(r state.Reader, sbom *core.Bill) bool {
	return sbom.Document != "" && !sbom.IsOutdated() && !lacksRecipeGap(r, sbom)
}

// lacksRecipeGap reports whether a scan counts as complete, although the artifact does not contain what runs.
func lacksRecipeGap(r state.Reader, sbom *core.Bill) bool {
	return sbom.Origin == core.BillScanned && sbom.Complete &&
		state.HasCapability(r, core.DriverCompute, sbom.Driver, string(sdk.CapRecipes))
}

func selectWanted(r state.Reader, keep func(id string) bool) map[string]*wanted {
	selected := map[string]*wanted{}
	for driver, list := range derivedArtifacts.Of(r) {
		for digest, artifact := range list {
			if id := core.BillID(driver, digest); keep(id) {
				selected[id] = &wanted{driver: driver, artifact: artifact}
			}
		}
	}
	if len(selected) > 0 {
		addNodes(r, selected)
	}
	return selected
}

// addNodes finds the nodes that run the artifacts.
func addNodes(r state.Reader, artifacts map[string]*wanted) {
	type revisionKey struct {
		service string
		number  int
	}
	byRevision := map[revisionKey]*wanted{}
	for id, inst := range state.Instances.All(r) {
		key := revisionKey{inst.Service, inst.Revision}
		w, known := byRevision[key]
		if !known {
			revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
			w = artifacts[core.BillID(revision.Spec.Compute.Driver, revision.Spec.Artifact.Digest)]
			byRevision[key] = w
		}
		if w == nil || slices.Contains(w.nodes, inst.Node) {
			continue
		}
		if status, _ := state.InstanceStatuses.Get(r, id); status.Phase == core.InstanceRunning {
			w.nodes = append(w.nodes, inst.Node)
		}
	}
}

// maker returns the node that creates the SBOM: one that runs the artifact, otherwise one that could run it. All nodes
// compute the same result. After a failure it is the next node. scans reports whether this node has a scanner. If no
// node has one, a node is still chosen, to report that. Empty: no node can create it now.
func (w *wanted) maker(r state.Reader, failures int) (node string, scans bool) {
	var runs, could []core.Node
	for name, n := range state.Nodes.All(r) {
		if !isReady(r, name) {
			continue
		}
		if slices.Contains(w.nodes, name) {
			runs = append(runs, n)
		}
		if slices.ContainsFunc(n.Targets, func(t core.Target) bool {
			return t.Kind == core.DriverCompute && t.Driver == w.driver && t.Healthy
		}) {
			could = append(could, n)
		}
	}

	// A scanner counts more than the artifact, which a node can fetch. The machines of a pool mostly have none.
	for _, nodes := range [][]core.Node{withScanners(runs), withScanners(could), runs, could} {
		if len(nodes) > 0 {
			slices.SortFunc(nodes, func(a, b core.Node) int { return cmp.Compare(w.rank(a.Name), w.rank(b.Name)) })
			chosen := &nodes[failures%len(nodes)]
			return chosen.Name, chosen.Scans
		}
	}
	return "", false
}

func withScanners(nodes []core.Node) []core.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n core.Node) bool { return !n.Scans })
}

// rank distributes artifacts over nodes.
func (w *wanted) rank(node string) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(w.id() + " " + node)) // cannot fail
	return sum.Sum64()
}

func isReady(r state.Reader, node string) bool {
	if m, joined := state.Members.Get(r, node); joined && m.State == core.MemberRemoved {
		return false
	}
	status, known := state.NodeStatuses.Get(r, node)
	return !known || status.State == core.NodeReady
}

// isDue reports whether this node must create an SBOM now. Otherwise it returns the earliest time; zero: only after a
// change.
func (w *wanted) isDue(r state.Reader, node string, now time.Time) (due bool, at time.Time) {
	sbom, there := state.SBOMs.Get(r, w.id())
	if isFinal(r, &sbom) {
		return false, time.Time{}
	}
	maker, scans := w.maker(r, sbom.Failures)
	switch {
	case maker != node:
		return false, time.Time{}
	case !there:
		return true, time.Time{}
	case sbom.Again.IsZero():
		return scans, time.Time{} // no node had a scanner
	}
	return !now.Before(sbom.Again), sbom.Again
}

// Missing returns the number of artifacts that services need and whose content is unknown.
func Missing(r state.Reader) (missing, all int) {
	for driver, list := range derivedArtifacts.Of(r) {
		for digest := range list {
			all++
			if sbom, _ := state.SBOMs.Get(r, core.BillID(driver, digest)); sbom.Document == "" {
				missing++
			}
		}
	}
	return missing, all
}
