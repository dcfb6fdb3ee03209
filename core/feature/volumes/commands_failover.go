package volumes

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// Holders asks nodes about the copies that they hold.
type Holders interface {
	// Describe returns the age, the method and the trouble of a copy.
	Describe(ctx context.Context, node, service string) (core.VolumeReplicaView, error)
}

// describeLimit is how long a node may take to tell the age of a copy.
const describeLimit = 2 * time.Second

// Copies returns all copies of volumes with their current ages.
func (f *Feature) Copies(ctx context.Context) []core.VolumeReplicaView {
	view := f.State.View()
	return f.describe(ctx, view, state.AllReplicated(view)...)
}

// describe asks the nodes of all copies of some groups at the same time.
func (f *Feature) describe(ctx context.Context, r state.Reader, groups ...state.Replicated) []core.VolumeReplicaView {
	ctx, cancel := context.WithTimeout(ctx, describeLimit)
	defer cancel()
	var views []core.VolumeReplicaView
	for i := range groups {
		for _, replica := range groups[i].Replicas(r) {
			views = append(views, storedView(&replica, state.WhyUnavailable(r, replica.Node, core.NodeUnreachable)))
		}
	}
	var asking sync.WaitGroup
	answered := make([]time.Time, len(views))
	for i := range views {
		v := &views[i]
		if v.Trouble != "" || f.Holders == nil {
			continue
		}
		asking.Go(func() {
			got, err := f.Holders.Describe(ctx, v.Node, v.Service)
			v.Age, v.Method, v.Trouble, answered[i] = got.Age, got.Method, got.Trouble, time.Now()
			v.Comparing, v.SetAside = got.Comparing, got.SetAside
			if err != nil {
				v.Trouble = "its age is not known: " + err.Error()
			}
		})
	}
	asking.Wait()
	for i := range views {
		if views[i].Age > 0 { // it has grown during the wait for slower nodes
			views[i].Age = core.Duration((views[i].Age.Std() + time.Since(answered[i])).Round(time.Millisecond))
		}
	}
	return views
}

// storedView returns what the store knows of a copy.
func storedView(replica *core.VolumeReplica, trouble string) core.VolumeReplicaView {
	return core.VolumeReplicaView{
		Service: replica.Service, Node: replica.Node, State: replica.State, Trouble: trouble,
		ReplicaVerification: replica.ReplicaVerification,
	}
}

// addCopies adds their copies to the views of volumes.
func (f *Feature) addCopies(ctx context.Context, r state.Reader, volumes []core.VolumeView) {
	has := func(g *state.Replicated, v *core.VolumeView) bool {
		return slices.ContainsFunc(g.Volumes, func(name core.VolumeName) bool { return name.ID() == v.Volume.ID() })
	}
	groups := slices.DeleteFunc(state.AllReplicated(r), func(g state.Replicated) bool {
		return !slices.ContainsFunc(volumes, func(v core.VolumeView) bool { return has(&g, &v) })
	})
	copies := f.describe(ctx, r, groups...)
	for i := range volumes {
		v := &volumes[i]
		g, _ := state.ReplicatedOf(r, v.Volume.Service)
		if has(&g, v) {
			v.Replication = &g.Replication
			isForeign := func(c core.VolumeReplicaView) bool { return c.Service != g.Service }
			v.Copies = slices.DeleteFunc(slices.Clone(copies), isForeign)
		}
	}
}

// PlanFailover returns the failover to the copy on a node, with its loss; without a node, to the newest copy. It
// writes nothing.
func (f *Feature) PlanFailover(ctx context.Context, service, to string) (core.VolumeMove, error) {
	view := f.State.View()
	err := state.CheckNotFrozen(view)
	if err != nil {
		return core.VolumeMove{}, err
	}
	m, g, err := requestedFailover(view, service, f.Now())
	if err != nil {
		return core.VolumeMove{}, err
	}
	var best core.VolumeReplicaView
	var reasons []string
	for _, c := range f.describe(ctx, view, g) {
		switch refusal := checkCanFailOver(view, &g, c.Node); {
		case to != "" && to != c.Node:
			reasons = append(reasons, "a copy is on node "+c.Node)
		case c.Age == 0:
			reasons = append(reasons, "the copy on "+c.Node+": "+cmp.Or(c.Trouble, "it has no data yet"))
		case refusal != nil:
			reasons = append(reasons, refusal.Message)
		case best.Age == 0 || c.Age < best.Age:
			best = c
		}
	}
	if best.Node == "" {
		return core.VolumeMove{}, errNoCopy(service, to, cmp.Or(strings.Join(reasons, "; "), "none was placed"))
	}
	now := f.Now().UTC().Round(0)
	m.To, m.Failover.Taken, m.Failover.Loss = best.Node, now.Add(-best.Age.Std()), lossOf(m.Failover, best.Age.Std(), now)
	return m, nil
}

func errNoCopy(service, node, why string) error {
	if node != "" {
		node = " on node " + node
	}
	return core.Errorf(core.CodeConflict, "service %q has no usable copy%s: %s", service, node, why).
		WithObject(core.KindService, service).
		WithHint("`%s` shows the copies; without one, wait for the node or restore a backup", core.Command("status"))
}

// FailOver starts a service and its group from the copy on a node. The caller accepts the loss, and confirms that a
// silent node without guards is off.
func (f *Feature) FailOver(ctx context.Context, meta core.Meta, service, to string) (core.VolumeMove, error) {
	var move core.VolumeMove
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		m, g, err := requestedFailover(tx, service, f.Now())
		if err != nil {
			return err
		}
		if state.VolumeReplicas.Seq(tx, core.VolumeReplicaID(g.Service, to)) == 0 {
			return errNoCopy(service, to, "none was placed there")
		}
		refusal := checkCanFailOver(tx, &g, to)
		if refusal != nil {
			return refusal
		}
		m.To, m.By, m.Reason, m.Awaits, m.Failover.Confirmed = to, meta.Principal, meta.Reason, "", true
		move = m
		state.VolumeMoves.Put(tx, m.Service, m)
		return nil
	})
	if err == nil && receipt.Replayed {
		move, err = deploy.FirstResult(ctx, f.Engine, receipt, state.VolumeMoves)
	}
	return move, err
}

// requestedFailover returns the failover that is in progress, or else a new one.
func requestedFailover(r state.Reader, service string, now time.Time) (core.VolumeMove, state.Replicated, error) {
	g, has := state.ReplicatedOf(r, service)
	last, _ := state.VolumeMoveOf(r, service)
	switch {
	case !has:
		return last, g, errNotReplicated(service)
	case last.State == core.VolumeFencing:
		last.Failover = new(*last.Failover) // the view shares the original
		last.Failover.Fenced = last.Failover.Fenced && g.Unguarded(r) == ""
		return last, g, nil
	case last.IsActive():
		return last, g, checkNoVolumeJob(r, service)
	}
	canMove := !isSilent(r, g.Node) && state.RevertOf(r, service) == nil && state.BadDiskOf(r, g.Node, g.Volumes...) == nil
	for _, replica := range g.Replicas(r) {
		if replica.State == core.ReplicaCurrent && canMove {
			return last, g, core.Errorf(core.CodeConflict, "node %s has the volumes of %s, and answers", g.Node, service).
				WithObject(core.KindService, service).
				WithHint("a move loses nothing: instar volume move %s -to %s. If the disk has failed, repeat this command "+
					"when the status says so, or the copies are behind", service, replica.Node)
		}
	}
	move := newFailover(r, &g, now.UTC().Round(0))
	return move, g, nil
}
