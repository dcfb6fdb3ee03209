package core

import (
	"regexp"
	"strings"
)

// Logic reads typed fields, and never the sentence that describes them. But releases up to 1.0.0 stored some facts only
// in sentences, and a leader of such a release drops the fields that it does not know. So each method of this file
// returns a field, and reads the sentence of 1.0.0 only if the record lacks that field. An unknown sentence is an
// unknown fact. No other file reads a sentence of instar: e2e/imports checks that.
//
// The wordings here never change. A sentence that is written elsewhere may change once no supported upgrade has a
// member of 1.0.0, which still compares it.

// ReasonBeforeRestore begins the Reason of the snapshot that is taken before a restore.
const ReasonBeforeRestore = "before the return to snapshot "

// EffectivePurpose returns Purpose. For a snapshot from before level 11, it derives that from the other fields.
func (s *VolumeSnapshot) EffectivePurpose() SnapshotPurpose {
	switch {
	case s.Purpose != "":
		return s.Purpose
	case s.Abandoned:
		return PurposeAbandoned
	case s.Transfer != "":
		return PurposeBackup
	case strings.HasPrefix(s.Reason, ReasonBeforeRestore):
		return PurposeUndo
	case s.Rollout != "":
		return PurposeRollout
	case s.By == "controller":
		return PurposeSchedule
	}
	return PurposeByHand
}

// IsForPatch reports whether the patch with this id has begun the drain.
func (d *Drain) IsForPatch(id string) bool {
	if d.Purpose != "" {
		return d.Purpose == DrainForPatch && d.Patch == id
	}
	return d.Reason == "patch "+id
}

// IsReplacedForMove reports whether a move has asked for the replacement of the instance.
func (i *Instance) IsReplacedForMove(m *VolumeMove) bool {
	if i.AskedBy != "" {
		return i.AskedBy == m.Job()
	}
	return i.Reason == "its data moves to node "+m.To
}

// IsReplacedForSnapshot reports whether a volume snapshot has asked for the replacement of the instance.
func (i *Instance) IsReplacedForSnapshot(s *VolumeSnapshot) bool {
	if i.AskedBy != "" {
		return i.AskedBy == s.Job()
	}
	return i.Reason == "snapshot "+s.ID()+" of its data"
}

var outOfMemoryRE = regexp.MustCompile(`out of memory|used (more|too much) memory`)

// MentionsMemory reports whether the message of an exit blames the memory. The driver protocol has a field for a
// certain kill for memory, but none for a suspected one.
func MentionsMemory(message string) bool { return outOfMemoryRE.MatchString(WithoutExcerpts(message)) }

// IsOutOfMemory reports whether the instance has ended because it used too much memory. f may be nil.
func (f *Failure) IsOutOfMemory() bool {
	switch {
	case f == nil:
		return false
	case f.Kind != "":
		return f.Kind == FailureOutOfMemory
	}
	return MentionsMemory(f.Message)
}

// Way says how an instance has ended. It is the same for instances that end alike after different times.
func (f *Failure) Way() string {
	switch {
	case f.Kind == FailureOutOfMemory:
		return "ran out of memory"
	case f.Exit != nil:
		return f.Exit.Text()
	}
	way, _, _ := strings.Cut(f.Message, " after ")
	return way
}

// InstanceID returns the instance that has failed. If the failure is not that of an instance, no output has the result.
func (f *Failure) InstanceID() string {
	if f.Instance != "" {
		return f.Instance
	}
	id, _, _ := strings.Cut(f.Message, " on ")
	return id
}

var unreachedNodeRE = regexp.MustCompile(` of node (\S+) `)

// UnreachedNode returns the node with the instances that the route's own node does not reach; empty: the route fails
// for another reason, or does not fail.
func (s *RouteStatus) UnreachedNode() string {
	if s.Unreached != "" {
		return s.Unreached
	}
	if found := unreachedNodeRE.FindStringSubmatch(s.Failure); found != nil {
		return found[1]
	}
	return ""
}

var requestedRE = regexp.MustCompile(`^(apply|rollback) requested by (.+?)(?:: (.*))?$`)

// EffectiveRequest returns what has begun the rollout.
func (r *Rollout) EffectiveRequest() RolloutRequest {
	if r.Request != nil {
		return *r.Request
	}
	if found := requestedRE.FindStringSubmatch(r.Reason); found != nil {
		return RolloutRequest{Action: RolloutAction(found[1]), By: found[2], Reason: found[3]}
	}
	if r.Author == "patcher" && strings.HasPrefix(r.Reason, "instances become no older than ") {
		return RolloutRequest{Action: RolloutForRenewal}
	}
	return RolloutRequest{Action: RolloutForOther}
}

var abortedTogetherRE = regexp.MustCompile(`^service (\S+) of environment `)

// EffectiveAbort returns why the rollout must end early; nil: it need not.
func (r *Rollout) EffectiveAbort() *RolloutAbort {
	if r.Abort != nil || r.AbortAsked == "" {
		return r.Abort
	}

	if found := abortedTogetherRE.FindStringSubmatch(r.AbortAsked); found != nil {
		return &RolloutAbort{Cause: AbortedWithEnvironment, Service: found[1]}
	}
	if strings.Contains(r.AbortAsked, " requested by ") {
		return &RolloutAbort{Cause: AbortedByOperator}
	}
	return &RolloutAbort{Cause: AbortedByFailure}
}

// IsPausedByAnalysis reports whether the canary waits for an operator because its measurements are not enough.
func (c *Canary) IsPausedByAnalysis() bool {
	if c.PauseCause != "" {
		return c.PauseCause == PausedByAnalysis
	}
	return strings.HasPrefix(c.Paused, "paused by its analysis")
}

// AwaitsRoom reports whether the run has not started because no node has room for it.
func (r *TaskRun) AwaitsRoom() bool {
	if r.Awaits != "" {
		return r.Awaits == WaitForRoom
	}
	return strings.HasPrefix(r.Waiting, "room: ")
}

// waitWords matches the kinds of waits in Progress.Waiting of a server that does not send Progress.Waits.
var waitWords = map[WaitKind]*regexp.Regexp{
	WaitForRoom:     regexp.MustCompile(`room for `),
	WaitForAnalysis: regexp.MustCompile(`cannot end yet|paused by its analysis`),
	WaitForApproval: regexp.MustCompile(`instar rollout approve`),
	WaitForTask:     regexp.MustCompile(`^task `),
	WaitForEnsemble: regexp.MustCompile(`^its (turn|ensemble)`),
}

// WaitsFor reports whether the rollout waits for something of one of these kinds.
func (p *Progress) WaitsFor(kinds ...WaitKind) bool {
	for _, kind := range kinds {
		if len(p.Waits) > 0 && p.Waits.Has(kind) {
			return true
		}

		words, isKnown := waitWords[kind]
		if len(p.Waits) == 0 && isKnown && words.MatchString(p.Waiting) {
			return true
		}
	}
	return false
}

// The next two facts are stored as a fixed word in a field that otherwise has free text. The words are part of the
// format.

// IsStarting reports whether the driver of the target has not answered yet.
func (t *Target) IsStarting() bool { return t.Reason == TargetStarting }

// IsPausedByRestore reports whether the source was followed when a restored snapshot was taken.
func (s *Source) IsPausedByRestore() bool { return s.Paused == PausedByRestore }
