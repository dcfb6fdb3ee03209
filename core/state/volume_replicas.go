package state

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
)

// Replicated is a group of services whose volumes have copies. They are copied at one instant, and fail over together.
// The revisions that serve decide.
type Replicated struct {
	Service  string   // the first that declares copies
	Services []string // the whole group, sorted
	Node     string
	Volumes  []core.VolumeName
	// Replication has the strictest settings of the group. The failover is automatic only if all owners of volumes
	// declare that, because it can stop their instances.
	core.Replication
	HasCopyEvery bool // a volume declares it
}

// IsAuto reports whether the instances of the group are guarded, and the leader fails over by itself.
func (g *Replicated) IsAuto() bool { return g.Failover == core.FailoverAuto }

// derivedReplicated has the group of each service that has one.
var derivedReplicated = Derive(func(r Reader) map[string]Replicated {
	groups := map[string]Replicated{}
	for _, vol := range Volumes.All(r) {
		_, isKnown := groups[vol.Service]
		declared, _ := ServingSpec(r, vol.Service).Volume(vol.Name)
		hasData := vol.Exists() && !vol.IsAdopting()
		if isKnown || !hasData || declared.Copies < 2 {
			continue
		}
		g := Replicated{Service: vol.Service, Node: vol.Node, Replication: declared.Replication()}
		g.Services = VolumeGroup(r, vol.Service)
		for _, service := range g.Services {
			g.add(r, service)
		}
		for _, service := range g.Services {
			groups[service] = g
		}
	}
	return groups
}, core.KindVolume, core.KindService, core.KindRevision, core.KindRollout)

// add adds the volumes and the settings of one service.
func (g *Replicated) add(r Reader, service string) {
	spec := ServingSpec(r, service)
	for _, v := range spec.Volumes {
		g.HasCopyEvery = g.HasCopyEvery || v.CopyEvery != 0
		vol, _ := Volumes.Get(r, v.ID(service))
		name := core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number}
		if v.Source == "" && vol.Exists() && vol.Node == g.Node && !slices.Contains(g.Volumes, name) {
			g.Volumes = append(g.Volumes, name)
		}
	}
	own, isOwner := spec.Replication()
	if isOwner && own.Failover != core.FailoverAuto {
		g.Failover = core.FailoverManual
	}
	if own.Copies > 1 {
		g.Copies = max(g.Copies, own.Copies)
		g.CopyEvery, g.MaxLoss = min(g.CopyEvery, own.CopyEvery), min(g.MaxLoss, own.MaxLoss)
	}
}

// ServingSpec returns the spec of a service's active revision, or of the desired one if none is active yet. It is
// empty if the service does not exist.
func ServingSpec(r Reader, service string) *core.Spec {
	svc, _ := Services.Get(r, service)
	rev, _ := Revisions.Get(r, core.RevisionID(service, cmp.Or(svc.Active, svc.Revision)))
	return &rev.Spec
}

// ReplicatedOf returns the group of a service, if its volumes have copies.
func ReplicatedOf(r Reader, service string) (Replicated, bool) {
	g, has := derivedReplicated.Of(r)[service]
	return g, has
}

// AllReplicated returns each group with copies once, sorted.
func AllReplicated(r Reader) (all []Replicated) {
	groups := derivedReplicated.Of(r)
	for _, service := range slices.Sorted(maps.Keys(groups)) {
		if groups[service].Service == service {
			all = append(all, groups[service])
		}
	}
	return all
}

// Replicas returns the copies of the group, sorted by node. One on a node that is down cannot report, and is behind.
func (g *Replicated) Replicas(r Reader) (all []core.VolumeReplica) {
	for _, replica := range VolumeReplicas.By(r, ByService, g.Service) {
		if replica.State == core.ReplicaCurrent && WhyUnavailable(r, replica.Node, core.NodeDown) != "" {
			replica.State = core.ReplicaBehind
		}
		all = append(all, replica)
	}
	return all
}

// ReportReplica is how the node of a copy asks the leader to change its state. A node may not write the copy itself,
// which gives it the right to the data.
func ReportReplica(tx *Tx, replica *core.VolumeReplica, now core.ReplicaState, diskFails bool, at time.Time) {
	id, job := replicaReport(tx, replica)
	diskFails = diskFails && HasLevel(tx, core.LevelKeeping)
	hasChanged := replica.State != now || replica.DiskFails != diskFails
	if hasChanged && VolumeStatuses.Seq(tx, id) == 0 {
		VolumeStatuses.Put(tx, id, core.VolumeStatus{
			Format: core.Format, Node: replica.Node, Service: replica.Service, Job: job, State: core.VolumeState(now), At: at,
			DiskFails: diskFails,
		})
	}
}

// TakeReplicaReport deletes the report about a copy, and returns the copy's state with it. It ignores a report from
// before a change of the copy, which the node then repeats.
func TakeReplicaReport(tx *Tx, replica *core.VolumeReplica) (now core.ReplicaState, diskFails bool) {
	id, job := replicaReport(tx, replica)
	report, _ := VolumeStatuses.Get(tx, id)
	VolumeStatuses.Delete(tx, id)
	if report.Job != job {
		return replica.State, replica.DiskFails
	}
	return core.ReplicaState(report.State), report.DiskFails
}

func replicaReport(r Reader, replica *core.VolumeReplica) (id, job string) {
	const name = "copy." // no snapshot, restore or move has such a name
	version := strconv.FormatUint(VolumeReplicas.Seq(r, replica.ID()), 10)
	return core.VolumeStatusID(replica.Node, replica.Service, name), name + version
}

// HasWholeCopy reports whether a copy has data of the group, however old.
func (g *Replicated) HasWholeCopy(r Reader) bool {
	return slices.ContainsFunc(g.Replicas(r), func(c core.VolumeReplica) bool { return c.State != core.ReplicaEmpty })
}

// CurrentCopies returns the number of nodes with current data of a service, including that of its volumes; 0: the
// service has no copies declared.
func CurrentCopies(r Reader, service string) int {
	g, has := ReplicatedOf(r, service)
	if !has {
		return 0
	}
	isStale := func(replica core.VolumeReplica) bool { return replica.State != core.ReplicaCurrent }
	return 1 + len(slices.DeleteFunc(g.Replicas(r), isStale))
}

// ReplicaForMove returns the copy on the target of a move, if the move needs only what that lacks.
func ReplicaForMove(r Reader, m *core.VolumeMove) (core.VolumeReplica, bool) {
	g, _ := ReplicatedOf(r, m.Service)
	replica, there := VolumeReplicas.Get(r, core.VolumeReplicaID(g.Service, m.To))
	return replica, there && replica.State != core.ReplicaEmpty && core.HasAllVolumes(replica.Volumes, m.Volumes)
}

// IsFencing reports whether a failover waits for the end of a service's instances on a node.
func IsFencing(r Reader, service, node string) bool {
	move, _ := VolumeMoveOf(r, service)
	return move.State == core.VolumeFencing && move.From == node
}

// InstancesOn returns the instances and tasks of some services on a node, until they are gone.
func InstancesOn(r Reader, services []string, node string) (all []core.Instance) {
	for id, inst := range Instances.By(r, ByNode, node) {
		status, _ := InstanceStatuses.Get(r, id)
		if slices.Contains(services, inst.Service) && status.Phase != core.InstanceGone {
			all = append(all, inst)
		}
	}
	return all
}

// Unguarded returns a running instance of the group that its node would not kill; empty: there is none.
func (g *Replicated) Unguarded(r Reader) string {
	for _, inst := range InstancesOn(r, g.Services, g.Node) {
		status, _ := InstanceStatuses.Get(r, inst.ID)
		if status.Phase >= core.InstanceRunning && !status.Phase.Over() && !status.Guarded && !status.Completed {
			return inst.ID
		}
	}
	return ""
}

// CountVoters returns the number of members that should vote.
func CountVoters(r Reader) (n int) {
	for _, m := range Members.All(r) {
		if m.Role == core.RoleVoter && m.State == core.MemberActive {
			n++
		}
	}
	return n
}
