package outside

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Groups divides the services of projects into those that must run on one node, because they share local data.
func Groups(services []core.Declared) (groups [][]*core.Declared) {
	for i := range services {
		d := &services[i]
		if d.Spec.Project == "" {
			continue // its directories may be mounted later
		}

		var joined []*core.Declared
		groups = slices.DeleteFunc(groups, func(group []*core.Declared) bool {
			isConnected := slices.ContainsFunc(group, func(other *core.Declared) bool { return shareData(d, other) })
			if isConnected {
				joined = append(joined, group...)
			}
			return isConnected
		})
		groups = append(groups, append(joined, d))
	}
	return groups
}

func shareData(a, b *core.Declared) bool {
	for _, v := range a.Spec.Volumes {
		for _, w := range b.Spec.Volumes {
			areLocal := v.Local && w.Local && a.Spec.Project == b.Spec.Project
			if v.ID(a.Name) == w.ID(b.Name) || areLocal && core.SourcesOverlap(v.Source, w.Source) {
				return true
			}
		}
	}
	return false
}

// Home is the node of a group.
type Home struct {
	Node     string   // empty: any, or none has its directories
	Sources  []Source // they get that node now
	Warnings []string
}

// Source is a volume with a source that stays on one node.
type Source struct {
	Service string
	Volume  core.VolumeSpec
	Number  int // of the stored volume, when the nodes were asked

	filled  []string // the nodes that have files there
	running []string // the nodes on which instances use it
}

// survey is what the nodes have of the sources of a group. All lists are of nodes.
type survey struct {
	sources  []Source // without a node
	tied     []string // by other volumes
	asked    []string
	excluded []string // by constraints
	lacking  []string // they lack a directory
	silent   []string
}

// ChooseHome returns the node that has the data of a group. It refuses to guess between several (I11). tiedTo returns
// the node that a service already has, if any.
func (n Nodes) ChooseHome(
	ctx context.Context, group []*core.Declared, tiedTo func(*core.Declared) string,
) (Home, *core.Error) {
	s := &survey{}
	for _, d := range group {
		s.tied = append(s.tied, tiedTo(d))
		for _, peer := range planning.LocalPeers(n.Reader, d.Name, &d.Spec) {
			s.tied = append(s.tied, peer.Node)
		}
	}
	s.tied = without(s.tied, []string{""})

	if slices.ContainsFunc(group, n.hasNewSource) {
		for _, d := range group {
			n.addToSurvey(ctx, s, d)
		}
	}

	var services []string
	hasLocal := false
	for _, d := range group {
		services = append(services, d.Name)
		hasLocal = hasLocal || slices.ContainsFunc(d.Spec.Volumes, func(v core.VolumeSpec) bool { return v.Local })
	}
	if len(s.tied) > 1 && hasLocal {
		return Home{}, refuse(services[0], "services %s share a directory, but have their data on nodes %s",
			english.And(services), english.And(s.tied)).
			WithHint("bring their volumes to one node with `instar volume move SERVICE -to NODE`. %s", hintAtNFS)
	}
	return s.choose(services[0])
}

const hintAtNFS = "If all nodes have the same files there, as with NFS, set local = false in each shared volume"

func refuse(service, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeInvalid, format, args...).WithObject(core.KindService, service)
}

func (n Nodes) hasNewSource(d *core.Declared) bool {
	return slices.ContainsFunc(d.Spec.Volumes, func(v core.VolumeSpec) bool { return n.needsNode(d.Name, &v) })
}

func (n Nodes) needsNode(service string, v *core.VolumeSpec) bool {
	vol, _ := state.Volumes.Get(n.Reader, v.ID(service))
	return v.Source != "" && v.StaysOnNode() && !vol.Exists()
}

func (n Nodes) addToSurvey(ctx context.Context, s *survey, d *core.Declared) {
	for _, t := range planning.ComputeTargets(n.Reader) {
		if t.Driver == d.Spec.Compute.Driver && t.Violation(d.Spec.Constraints) != "" {
			s.excluded = append(s.excluded, t.Node)
		}
	}

	for _, v := range d.Spec.Volumes {
		if v.Source == "" {
			continue
		}

		vol, _ := state.Volumes.Get(n.Reader, v.ID(d.Name))
		source := Source{Service: d.Name, Volume: v, Number: vol.Number, running: n.nodesUsing(d, v.Source)}
		for _, a := range n.Ask(ctx, d, volumedir.Query{Volume: v}, "") {
			s.asked = append(s.asked, a.Node)
			switch {
			case a.Err != nil:
				s.silent = append(s.silent, a.Node)
			case a.Source == "":
				s.lacking = append(s.lacking, a.Node)
			case !a.IsEmpty:
				source.filled = append(source.filled, a.Node)
			}
		}
		if n.needsNode(d.Name, &v) {
			s.sources = append(s.sources, source)
		}
	}
}

// nodesUsing returns the nodes on which instances of a service's project write to a source.
func (n Nodes) nodesUsing(d *core.Declared, source string) (nodes []string) {
	writes := func(v core.VolumeSpec) bool { return v.Source == source && !v.ReadOnly }
	for _, member := range planning.ProjectMembers(n.Reader, d.Spec.Project) {
		for _, inst := range state.Instances.By(n.Reader, state.ByService, member) {
			rev, _ := state.Revisions.Get(n.Reader, core.RevisionID(member, inst.Revision))
			if inst.Desired == core.DesiredRun && slices.ContainsFunc(rev.Spec.Volumes, writes) {
				nodes = append(nodes, inst.Node)
			}
		}
	}
	return nodes
}

// choose decides for the group of a service.
func (s *survey) choose(service string) (Home, *core.Error) {
	holders := slices.Clone(s.tied)
	var paths, running []string
	for _, source := range s.sources {
		// Files that are in use count more than those of another checkout.
		filled := without(source.filled, s.excluded)
		inUse := without(filled, without(filled, source.running, s.tied))
		if len(inUse) > 0 {
			filled = inUse
		}
		holders, running = append(holders, filled...), append(running, source.running...)
		paths = append(paths, source.Volume.Source)
	}

	holders = without(holders)
	what, silent := english.And(without(paths)), without(s.silent, s.excluded)
	switch {
	case len(holders) > 1 && len(s.sources) > 0:
		return Home{}, refuse(service, "nodes %s each have data of service %q, which needs %s on one node",
			english.And(holders), service, what).
			WithHint("choose the one with the current data: %s. %s", HintAtConstraint(service, "NODE"), hintAtNFS)
	case len(holders) == 0 && len(silent) > 0:
		return Home{}, refuse(service, "it is unknown whether node %s has files in %s", silent[0], what).
			WithHint("try again when it answers, or choose a node: %s", HintAtConstraint(service, "NODE"))
	}

	// The plan names what the chosen node lacks.
	best := slices.Concat(holders, without(running, s.excluded), without(s.asked, s.excluded, s.lacking))
	if len(best) == 0 && slices.ContainsFunc(s.sources, func(source Source) bool { return source.Volume.Local }) {
		best = without(s.asked, s.excluded)
	}
	if len(best) == 0 {
		return Home{}, nil
	}
	return Home{Node: best[0], Sources: s.sources, Warnings: s.describeUnused(best[0])}, nil
}

// describeUnused names the files that a group leaves behind if it runs on a node.
func (s *survey) describeUnused(node string) (warnings []string) {
	for _, source := range s.sources {
		others := without(slices.Concat(source.filled, s.silent), []string{node})
		if len(others) > 0 {
			warnings = append(warnings, fmt.Sprintf("it uses %s of node %s, not that of %s", source.Volume.Source, node,
				english.And(others)))
		}
	}
	return without(warnings)
}

// without returns the sorted set of some items that are in none of the other lists.
func without(items []string, others ...[]string) []string {
	unwanted := slices.Concat(others...)
	set := slices.Compact(slices.Sorted(slices.Values(items)))
	return slices.DeleteFunc(set, func(item string) bool { return slices.Contains(unwanted, item) })
}
