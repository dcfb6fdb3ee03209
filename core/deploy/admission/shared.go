package admission

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// sharing checks the volumes that services have in common through core.VolumeSpec.From.
type sharing struct {
	r     state.Reader
	p     *Proposal
	specs map[string]*core.Spec // of the services in the proposal

	sameNames []string // of volumes, with a warning
}

func newSharing(r state.Reader, p *Proposal) *sharing {
	c := sharing{r: r, p: p, specs: map[string]*core.Spec{}}
	for i := range p.Services {
		c.specs[p.Services[i].Name] = p.Services[i].Spec
	}
	return &c
}

// checkSharedVolumes refuses a change after which a service would have a volume that its owner does not share with it,
// or services that share volumes could not run on one node.
func checkSharedVolumes(r state.Reader, p *Proposal) error {
	c := newSharing(r, p)
	for s := range p.changes {
		if !isReplacing(*s) {
			continue
		}
		if err := cmp.Or(c.checkBorrowed(s), c.checkLent(s), c.checkOneNode(s), c.checkOwnNode(s)); err != nil {
			return err
		}
		c.warnOfSameNames(s)
		c.warnOfUsers(s)
	}
	return c.checkDeletes()
}

// specOf returns the desired spec of a service after the change; an empty one if it does not exist then.
func (c *sharing) specOf(service string) *core.Spec {
	if spec := c.specs[service]; spec != nil {
		return spec
	}
	svc, _ := state.Services.Get(c.r, service)
	if svc.Deleting || slices.Contains(c.p.Deletes, service) {
		return &core.Spec{}
	}
	rev, _ := state.Revisions.Get(c.r, core.RevisionID(service, svc.Revision))
	return &rev.Spec
}

func errSharing(service, format string, args ...any) *core.Error {
	return core.Errorf(core.CodeConflict, format, args...).WithObject(core.KindService, service)
}

// checkBorrowed checks the volumes of other services that a service begins to use, or to write to.
func (c *sharing) checkBorrowed(s *Proposed) error {
	for _, v := range s.Spec.Volumes {
		covers := func(has core.VolumeSpec) bool { return IsSameData(&has, &v) && (v.ReadOnly || !has.ReadOnly) }
		if v.From == "" || slices.ContainsFunc(state.DeclaredVolumes(c.r, s.Name), covers) {
			continue
		}
		if !c.p.MayChange(v.From) {
			return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose volume %q service %q would get",
				c.p.Requester.principal, v.From, v.Name, s.Name).WithObject(core.KindService, s.Name).
				WithHint("use a token that names both services, or ask an operator to apply the service once")
		}
		if err := c.checkOwner(s.Name, &v); err != nil {
			return err
		}
	}
	return nil
}

// checkOwner returns an error unless the owner of a volume can share it with a service.
func (c *sharing) checkOwner(service string, v *core.VolumeSpec) error {
	refused := func(why string) *core.Error {
		return errSharing(service, "service %q cannot use the volume %s: %s", service, v.ID(service), why)
	}
	isUnshared := func(own core.VolumeSpec) bool {
		return own.Name == v.Name && !own.IsManagedShared() && !continuesSource(c.r, service, &own, v)
	}
	ours, _, _ := copyOf(c.r, service)
	theirs, _, _ := copyOf(c.r, v.From)
	switch own, declared := c.specOf(v.From).Volume(v.Name); {
	case !declared:
		return refused("no service declares it").
			WithHint("declare volume %q with shared = true in service %q, and apply that first or in the same set",
				v.Name, v.From)
	case own.From != "":
		return refused("it belongs to service "+own.From).WithHint("write from = %q", own.From)
	case own.Source != "":
		return refused("it has a source").WithHint("write source = %q and shared = true in both services", own.Source)
	case !own.Shared:
		return refused("it is not shared").WithHint("set shared = true in that volume of service %q", v.From)
	case slices.ContainsFunc(state.DeclaredVolumes(c.r, v.From), isUnshared):
		return refused("a revision that does not share it may still run").
			WithHint("first apply service %q with shared = true, and wait for the end of its rollout", v.From)
	case ours.Name != theirs.Name:
		return refused("a copy of an environment shares no volume with a service outside it").
			WithHint("in the copy %s, from must name a service of that copy", cmp.Or(ours.Name, theirs.Name))
	}
	return nil
}

// checkLent refuses a revision of an owner that takes a volume from its borrowers. A rollback to a revision without the
// block is allowed, because the volume stays.
func (c *sharing) checkLent(s *Proposed) error {
	for _, vol := range state.Volumes.By(c.r, state.ByService, s.Name) {
		next, declared := s.Spec.Volume(vol.Name)
		declared = declared && next.From == ""
		if declared && next.IsManagedShared() || !declared && c.p.Kind != KindApply {
			continue
		}
		uses := func(spec *core.Spec) bool { v, _ := spec.Volume(vol.Name); return v.From == s.Name }
		others := state.Borrowers(c.r, s.Name, state.OnlyVolume(vol.Name))
		for _, user := range state.DataUsers(c.r, s.Name, state.OnlyVolume(vol.Name)) {
			others = append(others, user.Service)
		}
		for _, other := range others {
			if other != s.Name && (declared || uses(c.specOf(other))) {
				return ExplainOldUse(c.r, errSharing(s.Name, "service %q uses the volume %s", other, vol.ID()).
					WithHint("keep the block with shared = true, or first apply service %q without that volume", other),
					other, uses)
			}
		}
	}
	return nil
}

// checkDeletes refuses to delete an owner before its borrowers. Of two that borrow from each other, either may go
// first.
func (c *sharing) checkDeletes() error {
	for _, owner := range c.p.Deletes {
		isBorrowed := func(v core.VolumeSpec) bool { return v.From == owner }
		for _, other := range state.Borrowers(c.r, owner, state.AnyVolume) {
			if slices.ContainsFunc(c.specOf(other).Volumes, isBorrowed) &&
				!slices.Contains(state.Borrowers(c.r, other, state.AnyVolume), owner) {
				return errSharing(owner, "service %q uses a volume of service %q", other, owner).
					WithHint("%s", hintAtDeletion(c.r, c.p.Deletes, other, "volume"))
			}
		}
	}
	return nil
}

// groupOf returns the services that volumes connect with one after the change, sorted.
func (c *sharing) groupOf(service string) []string {
	borrows := func(a, b string) bool {
		return slices.ContainsFunc(c.specOf(a).Volumes, func(v core.VolumeSpec) bool { return v.From == b })
	}
	group := []string{service}
	for i := 0; i < len(group); i++ {
		candidates := slices.AppendSeq(state.Borrowers(c.r, group[i], state.AnyVolume), maps.Keys(c.specs))
		for _, v := range c.specOf(group[i]).Volumes {
			candidates = append(candidates, v.Owner(group[i]))
		}
		for _, other := range candidates {
			if !slices.Contains(group, other) && (borrows(other, group[i]) || borrows(group[i], other)) {
				group = append(group, other)
			}
		}
	}
	return sortedSet(group)
}

// checkOneNode refuses a member of a group whose volumes or constraints are elsewhere than those of the others.
func (c *sharing) checkOneNode(s *Proposed) error {
	if !s.Spec.SharesData() {
		return nil
	}
	group := c.groupOf(s.Name)
	if len(group) == 1 {
		return nil
	}
	var home core.Volume
	for _, member := range group {
		for _, v := range c.specOf(member).Volumes {
			switch vol, _ := state.Volumes.Get(c.r, v.ID(member)); {
			case !vol.Exists() || !v.StaysOnNode():
			case home.Node == "":
				home = vol
			case vol.Node != home.Node:
				return errSharing(s.Name, "services that share a volume run on one node, but volume %s is on %s, and %s on %s",
					home.ID(), home.Node, vol.ID(), vol.Node).
					WithHint("first: instar volume move %s -to %s", vol.Service, home.Node)
			}
		}
	}
	return c.checkCommonNode(s, group, &home)
}

// checkOwnNode refuses a service whose own volumes are on two nodes. A failover leaves the unused ones behind.
func (c *sharing) checkOwnNode(s *Proposed) error {
	var volumes []core.Volume
	for _, v := range s.Spec.Volumes {
		vol, _ := state.Volumes.Get(c.r, v.ID(s.Name))
		_, isUsed := state.ServingSpec(c.r, s.Name).Volume(v.Name)
		switch {
		case !vol.Exists() || !v.StaysOnNode():
		case isUsed:
			volumes = slices.Insert(volumes, 0, vol)
		default:
			volumes = append(volumes, vol)
		}
	}

	for _, vol := range volumes {
		home := &volumes[0]
		if vol.Node == home.Node {
			continue
		}

		refusal := errSharing(s.Name, "service %q needs its volumes on one node, but %s is on %s, and %s on %s",
			s.Name, home.ID(), home.Node, vol.ID(), vol.Node)
		remove := core.Command("volume remove", vol.ID())
		if why := state.WhyUnavailable(c.r, vol.Node, core.NodeDown); why != "" {
			return refusal.WithHint("%s, and only a node that runs can move its volumes. If it is lost, to give up "+
				"that data: `%s`. Then apply again", why, remove)
		}
		return refusal.WithHint("to bring them together: `%s`; to give up that data: `%s`",
			core.Command("volume move", s.Name, "-to", home.Node), remove)
	}
	return nil
}

// checkCommonNode refuses a service that could run somewhere, but not with its group. home is a volume of the group, if
// one exists.
func (c *sharing) checkCommonNode(s *Proposed, group []string, home *core.Volume) error {
	nodes := planning.NodesFor(c.r, s.Spec)
	if len(nodes) == 0 || slices.Contains(nodes, home.Node) {
		return nil
	}
	if home.Node != "" && state.Nodes.Seq(c.r, home.Node) != 0 {
		return errSharing(s.Name, "service %q must run on node %s, which has the volume %s, but lacks its driver or "+
			"violates its constraints", s.Name, home.Node, home.ID()).
			WithHint("allow that node, or first: instar volume move %s -to %s", home.Service, nodes[0])
	}
	for _, member := range group {
		theirs := planning.NodesFor(c.r, c.specOf(member))
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return len(theirs) > 0 && !slices.Contains(theirs, node) })
	}
	if len(nodes) == 0 {
		return errSharing(s.Name, "the services %s share volumes, but no node can run all of them",
			strings.Join(group, ", ")).WithHint("one node must have their drivers, and meet all their constraints")
	}
	return nil
}

// warnOfSameNames warns once of a new volume with the name of another one in the set. Under Compose they are one.
func (c *sharing) warnOfSameNames(s *Proposed) {
	isOwn := func(v core.VolumeSpec) bool { return v.Source == "" && v.From == "" }
	for _, v := range s.Spec.Volumes {
		if vol, _ := state.Volumes.Get(c.r, v.ID(s.Name)); !isOwn(v) || vol.Exists() || isCopy(c.r, s.Name) {
			continue
		}
		for i := range c.p.Services {
			other := c.p.Services[i].Name
			theirs, has := c.specOf(other).Volume(v.Name)
			isAlike := isOwn(theirs) && (theirs.Shared || !v.Shared) && s.Spec.Ensemble == nil
			if has && isAlike && other != s.Name && !slices.Contains(c.sameNames, v.Name) {
				c.p.warn(s.Name, "its volume %q is another directory than that of service %s. If they need the same files, "+
					"set shared = true there, and from = %q here", v.Name, other, other)
				c.sameNames = append(c.sameNames, v.Name)
			}
		}
	}
}

// warnOfUsers warns of processes that may be unable to open the files in a shared volume.
func (c *sharing) warnOfUsers(s *Proposed) {
	for _, v := range s.Spec.Volumes {
		if v.From != "" && c.haveOtherUsers(s.Spec, c.specOf(v.From)) {
			c.p.warn(s.Name, "it runs as another user than service %s, so each may be unable to use the other's files in "+
				"volume %s: set the same user in both compute blocks", v.From, v.ID(s.Name))
		}
		svc, _ := state.Services.Get(c.r, s.Name)
		active, _ := state.Revisions.Get(c.r, core.RevisionID(s.Name, svc.Active))
		if was, had := active.Spec.Volume(v.Name); had && IsSameData(&was, &v) && was.IsExclusive() && v.IsManagedShared() &&
			c.haveOtherUsers(s.Spec, &active.Spec) {
			c.p.warn(s.Name, "the files in volume %s keep their owner once it is shared, and new instances may run as "+
				"another user: first apply the service with user in its compute block, then set shared", v.ID(s.Name))
		}
	}
}

// haveOtherUsers reports whether two specs are processes without a common user.
func (c *sharing) haveOtherUsers(a, b *core.Spec) bool {
	userOf := func(s *core.Spec) string {
		var config struct {
			User string `json:"user"`
		}
		_ = json.Unmarshal(s.Compute.Config, &config) // the driver checks its configuration
		return config.User
	}
	isProcess := func(s *core.Spec) bool { return state.ComputeCan(c.r, s.Compute.Driver, core.CapProcesses) }
	return isProcess(a) && isProcess(b) && (userOf(a) == "" || userOf(a) != userOf(b))
}
