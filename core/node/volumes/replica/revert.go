package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/keep"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// A machine can return with an earlier state of its disk: from a snapshot of its hypervisor, or as a clone. The source
// stores a serial number for each capture before it answers, and the holder keeps that with its copy. So a copy with a
// higher number than the source knows proves that the source has gone back in time.

// errReverted is the error of a round or a start whose volumes are older than a copy.
var errReverted = errors.New("the volumes have gone back in time")

// whyNewer is the reason for which such a copy is set aside.
const whyNewer = "the volume went back to older data"

// claim is what a holder says about its whole copy.
type claim struct {
	Captures []volumedir.Capture `json:"captures,omitempty"`
	Taken    time.Time           `json:"taken,omitzero"`
}

func (n *Node) claimOf(held *volumedir.Held) claim {
	c := claim{Taken: held.Taken}
	for _, v := range n.cfg.Dir.HeldVolumes(held) {
		for _, captured := range held.Captures {
			if captured.Volume.ID() == v.ID() {
				c.Captures = append(c.Captures, captured)
			}
		}
	}
	return c
}

// isOverruled reports whether an operator has chosen the volumes since the copy got its data.
func (c claim) isOverruled(r state.Reader) bool {
	return slices.ContainsFunc(c.Captures, func(captured volumedir.Capture) bool {
		vol, _ := state.Volumes.Get(r, captured.Volume.ID())
		return vol.Accepted != captured.Accepted
	})
}

// canHold reports whether a newer copy holds the service. Otherwise it is set aside.
func (c claim) canHold(r state.Reader) bool {
	return state.HasLevel(r, core.LevelLasting) && !c.isOverruled(r)
}

// numberCapture gives the capture its serial numbers.
//
// They follow the holder's clock where that makes them grow. A plain count would be used twice after a revert, so a
// snapshot from the abandoned line could pass for a later state. The source's clock would not do: a machine that
// resumes in the middle of a round would give its old data a new number.
func (j *captureJob) numberCapture(asked *request) error {
	for _, v := range j.replica.Volumes {
		serial, err := j.cfg.Dir.NextSerial(v, j.replica.Node, asked.Serial)
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.ID(), err)
		}
		j.result.serials = append(j.result.serials, serial)
	}
	return nil
}

// capturesOf describes the data of a round.
func (h *holder) capturesOf(got *answer) (all []volumedir.Capture) {
	if len(got.Serials) != len(h.replica.Volumes) { // the source has an older version
		return nil
	}

	for i, v := range h.replica.Volumes {
		vol, _ := state.Volumes.Get(h.view(), v.ID())
		all = append(all, volumedir.Capture{
			Source: h.replica.Source, Volume: v, Identity: got.Identities[v.ID()], Serial: got.Serials[i],
			Accepted: vol.Accepted,
		})
	}
	return all
}

// checkClaim returns errReverted if a copy is newer than this node's volumes, and then tells the leader.
func (n *Node) checkClaim(ctx context.Context, replica *core.VolumeReplica, c claim) error {
	// A missing directory is lost data, which has its own remedies.
	c.Captures = slices.DeleteFunc(slices.Clone(c.Captures), func(captured volumedir.Capture) bool {
		v := captured.Volume
		if !slices.Contains(replica.Volumes, v) {
			return true
		}
		_, err := volumedir.Existing(n.cfg.Dir.Volume(v.Service, v.Name, v.Number))
		return err != nil
	})
	if isNewer, err := n.hasForgotten(c, replica.Node); err != nil || !isNewer {
		return err
	}

	err := n.report(ctx, func(tx *state.Tx) {
		if c.canHold(tx) && isAtSource(tx, replica) {
			state.ReportRevert(tx, replica, c.Taken, time.Now())
		}
	})
	if err != nil { // the next round repeats it
		n.cfg.Logger.Warn("cannot report that volumes are older than their copy", "service", replica.Service, "error", err)
	}
	return fmt.Errorf("%w, and are older than the copy on %s", errReverted, replica.Node)
}

// hasForgotten reports whether this node's disk is from before a capture that a holder has from it.
func (n *Node) hasForgotten(c claim, holder string) (bool, error) {
	for _, captured := range c.Captures {
		if captured.Source != n.cfg.Node {
			continue
		}

		// The names become a path.
		v := captured.Volume
		if err := cmp.Or(core.CheckName("service", v.Service), core.CheckName("volume", v.Name)); err != nil {
			return false, err
		}
		if has, err := n.cfg.Dir.HasForgotten(&captured, holder); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

func (n *Node) answerForgotten(c claim, holder string) answer {
	has, err := n.hasForgotten(c, holder)
	if err != nil {
		return answer{Refusal: err.Error()}
	}
	return answer{IsReverted: has}
}

func (n *Node) answerClaim(service string) answer {
	if err := core.CheckName("service", service); err != nil {
		return answer{Refusal: err.Error()}
	}
	held := n.cfg.Dir.ReadHeld(service)
	return answer{Claim: n.claimOf(&held)}
}

// isNewerThanSource asks the node from which a copy came whether it has gone back in time. It is for a copy that no
// round will show to that node: while its holder was away, the copy was replaced, or the volumes have moved.
func (n *Node) isNewerThanSource(ctx context.Context, r state.Reader, c claim) (bool, error) {
	var isStillThere bool
	c.Captures = slices.DeleteFunc(slices.Clone(c.Captures), func(captured volumedir.Capture) bool {
		facts, current := state.VolumeToKeep(r, captured.Volume.ID())
		isStillThere = isStillThere || current.Node == captured.Source

		// A failover has not taken its data from that node.
		isFailover := func(h core.VolumeHandover) bool { return h.Number == captured.Volume.Number && h.Failover }
		return keep.IsRemoved(captured.Volume.Number, facts) || slices.ContainsFunc(facts.Handovers, isFailover)
	})
	if len(c.Captures) == 0 {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	got, err := n.ask(ctx, c.Captures[0].Source, &request{Ask: askForgotten, Claim: c})
	if err != nil && isStillThere { // a former node may be gone for good, so nothing waits for that
		return false, err
	}
	return got.IsReverted, nil
}

// protectMoved sets a copy aside if its volumes went back in time, and have moved since.
func (h *holder) protectMoved(ctx context.Context, held *volumedir.Held) error {
	c := h.claimOf(held)
	c.Captures = slices.DeleteFunc(c.Captures, func(captured volumedir.Capture) bool {
		return captured.Source == h.replica.Source
	})
	if isNewer, err := h.isNewerThanSource(ctx, h.view(), c); err != nil || !isNewer {
		return err
	}
	return h.startAnew(ctx, held, newerNote(h.view(), c))
}

func newerNote(r state.Reader, c claim) volumedir.Note {
	return volumedir.Note{Reason: whyNewer, Newer: !c.isOverruled(r)}
}

// CheckNewest returns an error if a copy is newer than the volumes of a service on this node. It asks each holder once
// after a start of the daemon; later, the rounds tell. A holder that does not answer within evidenceTimeout does not
// keep the service from starting.
func (n *Node) CheckNewest(ctx context.Context, service string) error {
	if len(n.findUnasked(service)) > 0 {
		if err := n.askHolders(ctx, service); err != nil {
			return err
		}
	}
	if err := state.CheckNotReverted(n.cfg.State.View(), service); err != nil {
		return err
	}
	return nil
}

// findUnasked returns the whole copies of a service's volumes whose holders CheckNewest must still ask.
func (n *Node) findUnasked(service string) []core.VolumeReplica {
	view := n.cfg.State.View()
	g, _ := state.ReplicatedOf(view, service)

	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(g.Replicas(view), func(replica core.VolumeReplica) bool {
		return n.asked[replica.ID()] || replica.Source != n.cfg.Node || replica.State == core.ReplicaEmpty
	})
}

func (n *Node) askHolders(ctx context.Context, service string) error {
	// The store of a reverted machine is old, too. And silence means nothing while this node reaches no other.
	limited, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	isConnected := n.cfg.Current(limited) == nil

	replicas := n.findUnasked(service)
	failures := make([]error, len(replicas))
	var group sync.WaitGroup
	for i := range replicas {
		group.Go(func() { failures[i] = n.askHolder(ctx, &replicas[i]) })
	}
	group.Wait()
	if err := cmp.Or(ctx.Err(), cmp.Or(failures...)); err != nil {
		return err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range replicas {
		n.asked[replicas[i].ID()] = isConnected
	}
	return nil
}

func (n *Node) askHolder(ctx context.Context, replica *core.VolumeReplica) error {
	limited, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()
	for limited.Err() == nil {
		got, err := n.ask(limited, replica.Node, &request{Ask: askClaim, Service: replica.Service})
		switch {
		case !got.Claim.canHold(n.cfg.State.View()):
			return nil
		case err == nil:
			return n.checkClaim(ctx, replica, got.Claim)
		}
		_ = retry.Pause(limited, 200*time.Millisecond) // after a power cut, the holder is starting, too
	}
	return nil
}
