package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// A failover is a move in the state fencing. Once its record is committed, the former node gives its instances no more
// time (package fence), and each copy's node stops its rounds and reports the time of its data. The leader switches
// when it has seen the record for longer than any instance can have left. No two clocks are compared for that.

// leaveNode begins what takes a service with failover = "auto" away from its node: a move if the machine shuts down,
// and a failover if it is silent or its disk fails.
func (s *step) leaveNode() {
	g, _ := state.ReplicatedOf(s.tx, s.service)
	last, _ := state.VolumeMoveOf(s.tx, s.service)
	if g.Service != s.service || !g.IsAuto() || last.State == core.VolumeFencing {
		return
	}
	node, _ := state.Nodes.Get(s.tx, g.Node)
	fault := whyMustLeave(s.tx, &g)
	switch {
	case !g.HasWholeCopy(s.tx):
	case fault == "":
		s.moveBeforeShutdown(&node, &last)
	case last.IsActive() && isSilent(s.tx, g.Node):
		(&step{tx: s.tx, service: last.Service, now: s.now}).failMove(&last, "node "+g.Node+" does not answer")
	case last.IsActive():
		(&step{tx: s.tx, service: last.Service, now: s.now}).failMove(&last, fault)
	default:
		m := newFailover(s.tx, &g, s.now)
		if last.Cancelled && last.Failover != nil && hasSameCause(last.Failover, m.Failover) {
			return // what a person took back stays back
		}
		m.By, m.Reason = loop.Principal, fault
		s.putMove(&m, core.VerbVolumeFailover, m.Reason)
	}
}

// whyMustLeave returns why volumes cannot stay on their node; empty: they can. A failover kills the instance, which
// may still answer reads. So a bad disk is a reason only if the service could start from a copy.
func whyMustLeave(r state.Reader, g *state.Replicated) string {
	if silence := state.WhyUnavailable(r, g.Node, core.NodeUnreachable); silence != "" {
		return silence
	}

	disk := state.BadDiskOf(r, g.Node, g.Volumes...)
	isUsable := func(replica core.VolumeReplica) bool {
		return replica.State != core.ReplicaEmpty && checkCanFailOver(r, g, replica.Node) == nil
	}
	if disk == nil || !slices.ContainsFunc(g.Replicas(r), isUsable) {
		return ""
	}
	return disk.Text(g.Node)
}

func hasSameCause(a, b *core.Failover) bool {
	return a.Silent.Equal(b.Silent) && a.DiskReport.Equal(b.DiskReport)
}

// moveBeforeShutdown begins a move to a copy if a machine shuts down. Each shutdown gets one attempt.
func (s *step) moveBeforeShutdown(node *core.Node, last *core.VolumeMove) {
	if node.Shutdown == nil || !node.Shutdown.Ended.IsZero() {
		return
	}
	reason := "node " + node.Name + " shuts down since " + node.Shutdown.Began.UTC().Format("2006-01-02 15:04:05 MST")
	m, err := newMoveToCopy(s.tx, s.service, node.Name, s.now)
	if err == nil && last.Reason != reason {
		m.By, m.Reason = loop.Principal, reason
		s.putMove(&m, core.VerbVolumeMove, reason)
	}
}

// newFailover returns a failover without its author and its target.
func newFailover(r state.Reader, g *state.Replicated, now time.Time) core.VolumeMove {
	f := &core.Failover{Fenced: g.IsAuto() && g.Unguarded(r) == "", Away: isAway(r, g.Node)}
	if isSilent(r, g.Node) {
		f.Silent = now
		for _, replica := range g.Replicas(r) {
			f.Silent = cmp.Or(replica.Silent, f.Silent)
		}
	} else if disk := state.BadDiskOf(r, g.Node, g.Volumes...); disk != nil {
		// The node's clock is not compared with this one, so the loss may count too much, but never too little.
		f.DiskFailed = now.Add(-core.DiskPatience)
		f.DiskReport = disk.Since
	}
	return core.VolumeMove{
		Format: core.Format, Service: g.Service, Name: newMoveName(r), From: g.Node, State: core.VolumeFencing,
		With:    slices.DeleteFunc(slices.Clone(g.Services), func(service string) bool { return service == g.Service }),
		Volumes: g.Volumes, Created: now, Failover: f,
	}
}

func isAway(r state.Reader, node string) bool {
	described, _ := state.Nodes.Get(r, node)
	return !described.Away.IsZero()
}

// lossOf returns for how long the former node may have accepted writes that a copy lacks. The copy had the given age
// at the given time.
func lossOf(f *core.Failover, age time.Duration, at time.Time) core.Duration {
	var idle time.Duration
	switch {
	case !f.DiskFailed.IsZero():
		idle = max(0, at.Sub(f.DiskFailed))
	case f.Silent.IsZero():
	case !f.Away:
		idle = max(0, at.Sub(f.Silent))
	case f.Fenced:
		idle = max(0, at.Sub(f.Silent)) - core.FenceAfterAway
	}
	return core.Duration(max(0, age-idle).Truncate(time.Second) + time.Second)
}

// advanceFailovers does the next step of each failover. It returns when the next fence is complete; 0: none waits.
func (c *controller) advanceFailovers(ctx context.Context) (next time.Duration, err error) {
	seen := map[string]time.Time{}
	for _, m := range state.VolumeMoves.All(c.State.View()) {
		if m.State == core.VolumeFencing {
			seen[m.Name] = cmp.Or(c.fencingSince[m.Name], time.Now())
		}
	}
	c.fencingSince = seen
	for service, m := range state.VolumeMoves.All(c.State.View()) {
		since, isFencing := seen[m.Name]
		if !isFencing {
			continue
		}
		err := c.update(ctx, service, func(s *step) { next = sooner(next, s.advanceFailover(m.Name, time.Since(since))) })
		if err != nil {
			return 0, err
		}
	}
	return next, nil
}

// advanceFailover does the next step of a failover that this leader has seen for some time. It returns how much longer
// the fence needs.
func (s *step) advanceFailover(name string, waited time.Duration) time.Duration {
	m, _ := state.VolumeMoves.Get(s.tx, s.service)
	if m.Name != name || m.State != core.VolumeFencing {
		return 0
	}
	m.Failover = new(*m.Failover) // the view shares the original
	g, _ := state.ReplicatedOf(s.tx, s.service)
	why := s.whyWithdrawn(&m, &g)
	if why != "" {
		s.failMove(&m, why)
		return 0
	}
	if isAway(s.tx, m.From) && !m.Failover.Away { // stored, because the node may be removed
		m.Failover.Away = true
		s.putMove(&m, core.VerbVolumeUpdate, "instard has left node "+m.From)
	}
	left := fenceTime(&m, &g) - waited

	// A node that answers stops its instances for an operator. In an automatic failover they go on until their guards
	// kill them, because the disk may recover before that.
	isAskedToStop := m.Failover.Silent.IsZero() && m.Failover.Confirmed
	if isAskedToStop {
		users := s.liveUsersOf(&m)
		s.stopUsers(users, need{why: "it fails over to node " + m.To})
		switch {
		case len(users) == 0:
			left = 0
		case !isGuarded(s.tx, &m, &g):
			return 0 // only the node can tell when they have ended
		}
	}
	if left > 0 {
		return left
	}
	s.switchToCopy(&m, &g)
	return 0
}

// liveUsersOf returns the instances that may still acknowledge writes to the volumes of a failover.
func (s *step) liveUsersOf(m *core.VolumeMove) []state.DataUser {
	return slices.DeleteFunc(state.Started(s.usersOf(m)), func(user state.DataUser) bool {
		status, _ := state.InstanceStatuses.Get(s.tx, user.ID)
		return status.Killed
	})
}

// isGuarded reports whether guards kill all instances on the former node, so that the time of the fence proves their
// end.
func isGuarded(r state.Reader, m *core.VolumeMove, g *state.Replicated) bool {
	return m.Failover.Fenced && g.IsAuto() && g.Unguarded(r) == ""
}

// fenceTime returns how long instances may run after the record of a failover.
func fenceTime(m *core.VolumeMove, g *state.Replicated) time.Duration {
	switch {
	case !m.Failover.Fenced && !g.IsAuto():
		return 0 // an operator has confirmed that the node is off
	case m.Failover.Away:
		return core.FenceAfterAway + core.FenceMargin
	}
	return core.FenceAfter + core.FenceMargin
}

// whyWithdrawn returns why a failover must end without a switch; empty: it goes on.
func (s *step) whyWithdrawn(m *core.VolumeMove, g *state.Replicated) string {
	silence := state.WhyUnavailable(s.tx, m.From, core.NodeUnreachable)
	isOfDisk := !m.Failover.DiskFailed.IsZero()
	hasRecovered := isOfDisk && silence == "" && state.BadDiskOf(s.tx, m.From, g.Volumes...) == nil
	// A bad disk often takes instard with it. Guards end the instances nevertheless.
	outlastsSilence := isOfDisk && isGuarded(s.tx, m, g)
	switch {
	case silence == "" && !m.Failover.Silent.IsZero():
		return "node " + m.From + " answers again"
	case hasRecovered && !m.Failover.Confirmed:
		return "the disk on node " + m.From + " works again"
	case silence != "" && m.Failover.Silent.IsZero() && !outlastsSilence:
		return silence // the operator has not confirmed that it is off
	case !slices.Equal(m.Volumes, g.Volumes) || !slices.Equal(slices.Sorted(slices.Values(m.Services())), g.Services):
		return "the service has other volumes now, or shares them with other services"
	case m.To != "":
		return state.WhyUnavailable(s.tx, m.To, core.NodeDown)
	}
	return ""
}

// switchToCopy ends a failover whose fence is complete, unless it needs a report or an operator.
func (s *step) switchToCopy(m *core.VolumeMove, g *state.Replicated) {
	best := s.newestReport(m, g)
	why := best.refusal
	if best.state == copyReady {
		m.Failover.Taken = best.report.Taken
		m.Failover.Loss = lossOf(m.Failover, lagOf(&best.report), m.Created)
		why = s.whyNotAutomatic(m, g)
	}
	switch {
	case best.state == copyReady && why == "":
		m.To = best.report.Node
		s.failOver(m)
	case m.Failover.Confirmed && why != "":
		s.failMove(m, why)
	case why != m.Awaits:
		m.Awaits = why
		s.putMove(m, core.VerbVolumeUpdate, why)
	}
}

// copyState says whether the services can start from a copy.
type copyState int

const (
	copyRefused copyState = iota
	copyPending           // its node has not reported yet
	copyReady
)

// copyChoice is the result of the search for a copy.
type copyChoice struct {
	state   copyState
	report  core.VolumeStatus // of the newest copy that is ready
	refusal string            // why the last copy is refused
}

// newestReport returns the newest copy from which the services can start. Without one, it returns what is known of the
// last copy.
func (s *step) newestReport(m *core.VolumeMove, g *state.Replicated) copyChoice {
	best := copyChoice{state: copyRefused, refusal: "there is no copy"}
	for _, replica := range g.Replicas(s.tx) {
		if m.To != "" && m.To != replica.Node {
			continue
		}

		next := s.judgeCopy(m, g, replica.Node)
		isNewer := next.state == copyReady && lagOf(&next.report) < lagOf(&best.report)
		if best.state != copyReady || isNewer {
			best = next
		}
	}
	return best
}

func lagOf(report *core.VolumeStatus) time.Duration { return report.At.Sub(report.Taken) }

func (s *step) judgeCopy(m *core.VolumeMove, g *state.Replicated, node string) copyChoice {
	if err := checkCanFailOver(s.tx, g, node); err != nil {
		return copyChoice{state: copyRefused, refusal: err.Message}
	}

	report, hasReported := state.VolumeStatuses.Get(s.tx, core.VolumeStatusID(node, m.Service, m.Name))
	switch {
	case !hasReported:
		return copyChoice{state: copyPending}
	case report.State != core.VolumeSaved:
		return copyChoice{state: copyRefused, refusal: report.Failure}
	}
	return copyChoice{state: copyReady, report: report}
}

func checkCanFailOver(r state.Reader, g *state.Replicated, to string) *core.Error {
	if revert := state.RevertOf(r, g.Service); revert != nil && !revert.IsNewerOn(to) {
		return core.Errorf(core.CodeConflict, "the copy on %s is not known to be newer than the volumes", to).
			WithHint("use %s", revert.Text())
	}
	if disk := state.BadDiskOf(r, to, g.Volumes...); disk != nil {
		return core.Errorf(core.CodeConflict, "%s", disk.Text(to))
	}
	_, err := planning.Move{Service: g.Service, From: g.Node, To: to, FromCopy: true}.Target(r)
	return err
}

// whyNotAutomatic returns why only an operator may start the services from the newest copy (I11); empty: the leader
// may.
func (s *step) whyNotAutomatic(m *core.VolumeMove, g *state.Replicated) string {
	node, _ := state.Nodes.Get(s.tx, m.From)
	switch f := m.Failover; {
	case f.Confirmed:
		return ""
	case state.RevertOf(s.tx, m.Service) != nil:
		return "its volumes were reverted, and may have writes that the copy lacks"
	case !isGuarded(s.tx, m, g):
		return "an instance without a guard may still run on node " + m.From
	case node.Shutdown != nil && !node.Shutdown.Ended.IsZero():
		return "node " + m.From + " has shut down in order, and has all the data when it returns"
	case f.Loss > g.MaxLoss:
		return fmt.Sprintf("the newest copy lacks up to %s of writes, and max_loss is %s", f.Loss, g.MaxLoss) +
			s.explainUnwatched(m)
	}
	for _, service := range m.Services() {
		r, _ := state.VolumeRestores.Get(s.tx, service)
		if r.State == core.VolumeRestoring || r.State == core.VolumeRestored && r.Ended.After(m.Failover.Taken) {
			return "the newest copy is from before the restore of " + service
		}
	}
	return ""
}

// explainUnwatched says why the loss may be less than the failover counts; empty: this leader saw the node fall silent.
func (s *step) explainUnwatched(m *core.VolumeMove) string {
	if m.Failover.Away || !s.leadsSince.After(m.Failover.Taken) {
		return ""
	}
	return fmt.Sprintf(". That includes any time without a leader, as after a power cut, because no node saw when %s "+
		"stopped. The copy has all writes until %s", m.From, m.Failover.Taken.UTC().Format("2006-01-02 15:04:05 MST"))
}

// failOver gives the volumes to the node of a copy. The former node keeps its directories, as snapshots.
func (s *step) failOver(m *core.VolumeMove) {
	why := "its data has failed over to node " + m.To
	s.guardData(s.service)
	for _, inst := range state.InstancesOn(s.tx, m.Services(), m.From) {
		inst.Desired, inst.Reason = core.DesiredDestroy, why
		state.Instances.Put(s.tx, inst.ID, inst)
		state.InstanceStatuses.Put(s.tx, inst.ID, core.InstanceStatus{
			Format: core.Format, ID: inst.ID, Service: inst.Service, Node: inst.Node, Run: inst.Run,
			Phase: core.InstanceGone, Updated: s.now,
		})
	}
	snapshots := map[string]string{}
	for _, service := range m.Services() {
		s.failJobs(service, why)
		snapshots[service] = s.abandonData(m, service)
		s.recreateAddedVolumes(m, service)
	}
	for _, name := range m.Volumes {
		vol := movedVolume(s.tx, m, name)
		s.addLoss(&vol, m, snapshots[name.Service])
		state.Volumes.Put(s.tx, name.ID(), vol)
	}
	s.clearBackoff(m.Services())
	s.deleteReports(m)
	m.State, m.Awaits, m.Ended = core.VolumeMoved, "", s.now
	m.Stopped = cmp.Or(m.Failover.Silent, m.Failover.DiskFailed, m.Created)
	s.putMove(m, core.VerbVolumeFailedOver, fmt.Sprintf("from node %s to node %s; lost: %s", m.From, m.To, m.LossText()))
}

// recreateAddedVolumes gives the target the volumes that a rollout has added for a revision that does not serve. They
// have no copy yet, so they begin empty again. The former node sets its directories aside.
func (s *step) recreateAddedVolumes(m *core.VolumeMove, service string) {
	svc, _ := state.Services.Get(s.tx, service)
	newest, there := state.Rollouts.Get(s.tx, core.RolloutID(service, svc.Rollouts))
	if !there || newest.To == svc.Active {
		return
	}

	for _, name := range volumesOn(s.tx, []string{service}, m.From) {
		vol, _ := state.Volumes.Get(s.tx, name.ID())
		isAdded := !vol.Created.Before(newest.Started) && !vol.Restored && vol.Former == nil
		if isAdded && !vol.BeginsAdopted() && !m.Has(vol.ID()) {
			vol.Node, vol.Number, vol.Created = m.To, vol.Number+1, s.now
			state.Volumes.Put(s.tx, vol.ID(), vol)
		}
	}
}

// failJobs ends the snapshots and the restore that the former node was asked for.
func (s *step) failJobs(service, why string) {
	for id, v := range state.VolumeSnapshots.By(s.tx, state.ByService, service) {
		if !v.State.Over() {
			v.State, v.Ended, v.Failure = core.VolumeFailed, s.now, why
			state.VolumeSnapshots.Put(s.tx, id, v)
		}
	}
	r, _ := state.VolumeRestores.Get(s.tx, service)
	if r.IsActive() {
		r.State, r.Ended, r.Failure = core.VolumeFailed, s.now, why
		state.VolumeRestores.Put(s.tx, service, r)
	}
}

// abandonData adds the snapshot into which the former node puts the volumes of a service when it returns. The id is
// empty if there is none.
func (s *step) abandonData(m *core.VolumeMove, service string) (id string) {
	svc, _ := state.Services.Get(s.tx, service)
	v := core.VolumeSnapshot{
		Format: core.Format, Service: service, Name: freeSnapshotName(s.tx, service, s.now), Node: m.From,
		Revision: svc.Active, By: m.By, Reason: "left by the failover to " + m.To, Purpose: core.PurposeAbandoned,
		State: core.VolumeAbandoned, Abandoned: true, Created: s.now,
		Taken: cmp.Or(m.Failover.Silent, m.Failover.DiskFailed, s.now),
	}
	if state.RevertOf(s.tx, service) != nil {
		v.Reverted, v.Reason = true, "reverted to older data, and "+v.Reason
	}
	for _, name := range m.Volumes {
		if name.Service == service {
			v.Volumes = append(v.Volumes, core.VolumeCopy{Name: name.Name, Number: name.Number})
		}
	}
	slices.SortFunc(v.Volumes, func(a, b core.VolumeCopy) int { return cmp.Compare(a.Name, b.Name) })
	if len(v.Volumes) == 0 || state.IsRemoved(s.tx, m.From) {
		return ""
	}
	state.VolumeSnapshots.Put(s.tx, v.ID(), v)
	return v.ID()
}

// deleteReports deletes what the nodes of copies have reported for a failover.
func (s *step) deleteReports(m *core.VolumeMove) {
	for _, replica := range replicasOf(s.tx, m.Service) {
		state.VolumeStatuses.Delete(s.tx, core.VolumeStatusID(replica.Node, m.Service, m.Name))
	}
}
