package patch

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
)

// outdatedAfter is the number of waits after which a service that has not got any newer artifact is outdated.
const outdatedAfter = 4

const timeLayout = "2006-01-02 15:04 MST"

// Releases reports whether instar releases the newer artifacts of a service by itself. spec may be nil.
func Releases(spec *core.PatchSpec, service *core.Spec) bool {
	return spec != nil && spec.Updates == core.UpdatesRelease && UnsavedVolume(service) == nil
}

// UnsavedVolume returns a volume to which a service writes, and of which a rollout takes no snapshot; nil: none.
// A new version may convert that data, and a rollback would not undo it.
func UnsavedVolume(service *core.Spec) *core.VolumeSpec {
	for i := range service.Volumes {
		if v := &service.Volumes[i]; !v.ReadOnly && !v.Snapshot {
			return v
		}
	}
	return nil
}

// UpdateLimits returns a sentence if a service asks for releases, and gets only announcements. spec may be nil.
func UpdateLimits(spec *core.PatchSpec, service *core.Spec) []string {
	if spec == nil || spec.Updates != core.UpdatesRelease || Releases(spec, service) {
		return nil
	}
	return []string{fmt.Sprintf("newer artifacts are only announced, NOT released: instar cannot take a snapshot "+
		"of volume %s first. If the service only reads there, set read_only = true", UnsavedVolume(service).Name)}
}

// Observe returns what is known of a newer artifact, after the source has named found while serving serves.
// was is the earlier knowledge. Both are nil for a service that is current.
func Observe(was *core.NewerArtifact, serving core.Digest, found core.Artifact, now time.Time) *core.NewerArtifact {
	if found.Digest == serving {
		return nil
	}
	now = now.UTC().Round(0)
	is := core.NewerArtifact{Artifact: found, Replaces: serving, Seen: now, BehindSince: now}
	if was == nil {
		return &is
	}

	// A time from a clock that was ahead would delay the release until that time, so such a wait begins again.
	if was.Replaces == serving && !core.IsFuture(was.BehindSince, now) {
		is.BehindSince = was.BehindSince
	}

	// If the tag has moved on, the wait begins again: the artifact that was skipped may have been withdrawn.
	if was.Artifact.Digest == found.Digest {
		is.TakenBack, is.Refusal = was.TakenBack, was.Refusal
		if !core.IsFuture(was.Seen, now) {
			is.Seen = was.Seen
		}
	}
	return &is
}

// HasWaited reports whether a newer artifact is as old as a service wants it.
func HasWaited(spec *core.PatchSpec, newer *core.NewerArtifact, now time.Time) bool {
	return !now.Before(newer.Seen.Add(spec.Wait()))
}

// ReleaseTime returns the first time from now on at which a newer artifact has waited and a window is open.
// The zero time means that no window opens any more.
func ReleaseTime(spec *core.PatchSpec, newer *core.NewerArtifact, now time.Time) time.Time {
	at := now
	if !HasWaited(spec, newer, now) {
		at = newer.Seen.Add(spec.Wait())
	}
	if isOpen, opens := InWindow(spec.Windows, at); !isOpen {
		return opens
	}
	return at
}

// IsOutdated reports whether a service has stayed behind its source for much longer than it asks for. That happens
// if a tag moves more often than min_age, or if each release is refused or taken back.
func IsOutdated(spec *core.PatchSpec, newer *core.NewerArtifact, now time.Time) bool {
	return now.Sub(newer.BehindSince) >= outdatedAfter*max(spec.Wait(), core.DefaultMinAge)
}

// DescribeNewer names a newer artifact: "shop:1.4.3 (sha256:3f2a…)".
func DescribeNewer(a core.Artifact) string { return a.Source + " (" + a.Digest.Short() + ")" }

// DescribeNext says what happens with the newer artifact of a service.
func DescribeNext(spec *core.PatchSpec, service *core.Spec, newer *core.NewerArtifact, now time.Time) string {
	at := ReleaseTime(spec, newer, now)
	switch {
	case newer.TakenBack:
		return "it was taken back, so instar waits for another one"
	case !Releases(spec, service):
		return "instar does not release it by itself"
	case newer.Refusal != "":
		return "its release was refused: " + newer.Refusal
	case at.IsZero():
		return "it is not released, because no window opens any more"
	case at.After(now):
		return "it is released at " + at.UTC().Format(timeLayout)
	}
	return "its release is due"
}

// UpdateReason is the reason for the release of a newer artifact, as the audit log has it.
func UpdateReason(spec *core.PatchSpec, newer *core.NewerArtifact) string {
	return fmt.Sprintf(`updates = "release": %s is known since %s, and min_age is %s`,
		DescribeNewer(newer.Artifact), newer.Seen.Format(timeLayout), spec.WaitText())
}
