package patch

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

const day = 24 * time.Hour

// monday is 12:00 UTC on a Monday.
var monday = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)

// look is one answer of a source, some time after monday.
type look struct {
	after  time.Duration
	digest core.Digest
}

func TestWhenANewerArtifactIsReleased(t *testing.T) {
	night := []core.PolicyWindow{{Name: "night", From: "02:00", To: "05:00", Zone: "UTC"}}
	past := []core.PolicyWindow{{Name: "once", From: "2026-12-19 18:00", To: "2026-12-19 20:00", Zone: "UTC"}}
	const never = time.Duration(-1)

	for name, test := range map[string]struct {
		looks      []look
		windows    []core.PolicyWindow
		releasedAt time.Duration
		isOutdated bool
	}{
		"the wait counts from the first look": {looks: []look{{0, "b"}, {time.Hour, "b"}}, releasedAt: day},
		"it has waited":                       {looks: []look{{0, "b"}, {2 * day, "b"}}, releasedAt: 2 * day},
		"the tag has moved on":                {looks: []look{{0, "b"}, {day, "c"}}, releasedAt: 2 * day},
		"it was withdrawn":                    {looks: []look{{0, "b"}, {day, "a"}}, releasedAt: never},
		"it was withdrawn, and has returned":  {looks: []look{{0, "b"}, {day, "a"}, {9 * day, "b"}}, releasedAt: 10 * day},
		"the window is closed":                {looks: []look{{0, "b"}}, windows: night, releasedAt: day + 14*time.Hour},
		"no window opens any more":            {looks: []look{{0, "b"}}, windows: past, releasedAt: never},
		"the clock was ahead":                 {looks: []look{{400 * day, "b"}, {0, "b"}}, releasedAt: day},
		"the tag moves faster than the wait": {
			looks: []look{{0, "b"}, {2 * day, "c"}, {4 * day, "d"}}, releasedAt: 5 * day, isOutdated: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec := &core.PatchSpec{Updates: core.UpdatesRelease, Windows: test.windows}
			var newer *core.NewerArtifact
			var now time.Time
			for _, l := range test.looks {
				now = monday.Add(l.after)
				newer = Observe(newer, "a", core.Artifact{Source: "shop:1", Digest: l.digest}, now)
			}

			releasedAt, isOutdated := never, false
			if newer != nil {
				if at := ReleaseTime(spec, newer, now); !at.IsZero() {
					releasedAt = at.Sub(monday)
				}
				isOutdated = IsOutdated(spec, newer, now)
			}
			if releasedAt != test.releasedAt || isOutdated != test.isOutdated {
				t.Errorf("released after %v, outdated: %v; want %v, %v", releasedAt, isOutdated, test.releasedAt, test.isOutdated)
			}
		})
	}
}

func TestOnlyTheSameArtifactStaysBack(t *testing.T) {
	was := &core.NewerArtifact{Artifact: core.Artifact{Digest: "b"}, Replaces: "a", Seen: monday, TakenBack: true}
	for digest, want := range map[core.Digest]bool{"b": true, "c": false} {
		if got := Observe(was, "a", core.Artifact{Digest: digest}, monday.Add(day)).TakenBack; got != want {
			t.Errorf("%s stays back: %v", digest, got)
		}
	}
}

func TestDataIsUpdatedOnlyBehindASnapshot(t *testing.T) {
	spec := &core.PatchSpec{Updates: core.UpdatesRelease}
	for name, test := range map[string]struct {
		volume   core.VolumeSpec
		releases bool
	}{
		"with a snapshot":         {core.VolumeSpec{Snapshot: true}, true},
		"only read":               {core.VolumeSpec{Source: "/srv/media", ReadOnly: true}, true},
		"without a snapshot":      {core.VolumeSpec{}, false},
		"a directory of the node": {core.VolumeSpec{Source: "/srv/db"}, false},
		"of another service":      {core.VolumeSpec{From: "db", Shared: true}, false},
	} {
		service := &core.Spec{Volumes: []core.VolumeSpec{test.volume}}
		warns := len(UpdateLimits(spec, service)) > 0
		if got := Releases(spec, service); got != test.releases || warns == got {
			t.Errorf("%s: releases: %v, warns: %v", name, got, warns)
		}
	}
}
