package volumes

import (
	"cmp"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// acceptComparison stores the result that the node of a copy has reported.
func (s *step) acceptComparison(replica *core.VolumeReplica) {
	reported := state.TakeComparison(s.tx, replica)
	if why := state.WhyUnavailable(s.tx, replica.Node, core.NodeDown); why != "" && !replica.Requested.IsZero() {
		reported = cmp.Or(reported, &core.VolumeComparison{Requested: true, Failure: why})
	}

	result := s.noteDifferences(replica.Node, reported)
	if result == nil {
		return
	}
	s.tx.Describe(core.VerbVolumeCopies, "a comparison of the copy on "+replica.Node+" has ended")
	if result.Partial {
		return
	}

	// Only an operator's comparison ends the problem, so that no difference goes unseen.
	g, _ := state.ReplicatedOf(s.tx, s.service)
	earlier := g.Differed(s.tx)
	isAnswered := earlier != nil && result.Requested &&
		(earlier.Ended.Before(replica.Requested) || core.IsFuture(earlier.Ended, s.now))
	if isAnswered && result.IsComplete() {
		s.putDiffered(nil)
	}

	replica.Comparison = result
	if result.IsComplete() {
		replica.Verified = result.Ended
	}
	if result.Requested {
		replica.Requested = time.Time{}
	}
	state.VolumeReplicas.Put(s.tx, replica.ID(), *replica)
}

// noteDifferences returns a node's result with the leader's time. If it has differences, the volumes keep it, because
// they outlast their copies and moves. reported may be nil.
func (s *step) noteDifferences(node string, reported *core.VolumeComparison) *core.VolumeComparison {
	if reported == nil {
		return nil
	}

	result := *reported // the view shares the original
	result.Node, result.Ended = node, s.now
	if result.Differences > 0 {
		s.putDiffered(&result)
	}
	return &result
}

func (s *step) putDiffered(result *core.VolumeComparison) {
	g, _ := state.ReplicatedOf(s.tx, s.service)
	for _, name := range g.Volumes {
		vol, _ := state.Volumes.Get(s.tx, name.ID())
		vol.Differed = result
		state.Volumes.Put(s.tx, vol.ID(), vol)
	}
}
