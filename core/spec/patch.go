package spec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/scale"
)

var patchSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{
		{Name: "follow"}, {Name: "auto"}, {Name: "derive"}, {Name: "updates"}, {Name: "min_age"},
	},
	Blocks: []hcl.BlockHeaderSchema{{Type: "window", LabelNames: []string{"name"}}},
}

// Bounds of max_age.
const (
	minMaxAge = time.Minute
	maxMaxAge = 366 * 24 * time.Hour
)

// autoSeverities are the values of auto: the lowest severity that is patched automatically.
var autoSeverities = []string{
	string(core.AdvisoryCritical), string(core.AdvisoryHigh), string(core.AdvisoryMedium), string(core.AdvisoryLow),
}

var updateModes = []string{string(core.UpdatesAnnounce), string(core.UpdatesRelease)}

// patch reads the patch block, and max_age of the rollout block: both belong to the service and not to its revisions.
func (s *serviceDecoder) patch(d *core.Declared) {
	spec := core.PatchSpec{MaxAge: s.maxAge}
	block := s.one("patch")
	if block == nil && s.maxAge == 0 {
		d.NoPatch = true
		return
	}
	if block != nil {
		f := s.read(block, patchSchema, s.at("patch")...)
		spec.Follow, spec.Auto = f.text("follow", ""), core.AdvisorySeverity(f.text("auto", ""))
		spec.Windows, spec.Derive = f.windows(), f.flag("derive")
		spec.Updates = core.UpdateMode(f.text("updates", ""))
		if f.given("min_age") {
			spec.MinAge = new(f.duration("min_age", core.DefaultMinAge, true))
		}
	}
	d.Patch = &spec
}

// windows reads window blocks.
func (f *fields) windows() (windows []core.PolicyWindow) {
	f.each("window", func(name string, block *hcl.Block) {
		w := f.read(block, windowSchema, below(f.path, "window", name)...)
		windows = append(windows, core.PolicyWindow{
			Name: name, From: w.text("from", ""), To: w.text("to", ""), Zone: w.text("zone", defaultZone),
		})
	})
	return windows
}

// normalWindows sorts windows, and formats their times in the canonical way.
func normalWindows(windows []core.PolicyWindow) []core.PolicyWindow {
	windows = sorted(windows, func(a, b core.PolicyWindow) int { return strings.Compare(a.Name, b.Name) })
	for i := range windows {
		w := &windows[i]
		w.From, w.To, w.Zone = normalTime(w.From), normalTime(w.To), cmp.Or(w.Zone, defaultZone)
	}
	return windows
}

func normalPatch(declared *core.PatchSpec) *core.PatchSpec {
	if declared == nil {
		return nil
	}
	s := *declared
	s.Follow, s.Auto = strings.ToLower(withoutSpaces(s.Follow)),
		core.AdvisorySeverity(strings.ToLower(strings.TrimSpace(string(s.Auto))))
	s.Windows = normalWindows(s.Windows)
	s.Updates = core.UpdateMode(strings.ToLower(strings.TrimSpace(string(s.Updates))))
	if s.Updates != "" && s.Wait() == core.DefaultMinAge {
		s.MinAge = nil
	}
	return &s
}

func (s *serviceChecker) patch(d *core.Declared) {
	p := d.Patch
	if p == nil {
		return
	}
	if d.NoPatch {
		s.fault("Contradiction", "patch and no_patch exclude each other.", "patch")
	}
	s.follow(p.Follow)
	s.updates(p)
	if p.Auto != "" && !slices.Contains(autoSeverities, string(p.Auto)) {
		s.fault("Unknown severity",
			fmt.Sprintf("auto is the lowest severity that is patched automatically: one of %s, not %q.%s",
				names(autoSeverities), p.Auto, suggest(string(p.Auto), autoSeverities)), "patch", "auto")
	}
	if len(p.Windows) > maxSchedules {
		s.fault("Too many", fmt.Sprintf("At most %d windows are allowed.", maxSchedules), "patch")
		return
	}
	for _, w := range p.Windows {
		_, err := scale.ParseWindow(w.From, w.To, w.Zone)
		if err == nil {
			continue
		}
		path := []string{"patch", "window", w.Name}
		if e, is := errors.AsType[*scale.TimeError](err); is {
			path = append(path, e.Field)
		}
		s.fault("Invalid window", sentence(err.Error()), path...)
	}
	if p.MaxAge != 0 {
		s.duration("max_age", p.MaxAge, minMaxAge, maxMaxAge, "rollout", "max_age")
	}
}

// updates checks the attributes updates and min_age.
func (s *serviceChecker) updates(p *core.PatchSpec) {
	if p.Updates == "" {
		if p.MinAge != nil {
			s.fault("No updates", `min_age needs updates = "release" or "announce".`, "patch", "min_age")
		}
		return
	}
	if !slices.Contains(updateModes, string(p.Updates)) {
		s.fault("Invalid value", fmt.Sprintf(`updates must be "announce" or "release", not %q.%s`,
			p.Updates, suggest(string(p.Updates), updateModes)), "patch", "updates")
	}
	s.duration("min_age", core.Duration(p.Wait()), 0, maxMaxAge, "patch", "min_age")
	if p.Updates != core.UpdatesRelease {
		return
	}

	// A volume that cannot have snapshots is no mistake in the file. The plan warns, and updates are only announced.
	for _, v := range s.spec.Volumes {
		canHaveSnapshots := v.Source == "" && v.From == "" && !v.Shared
		if canHaveSnapshots && !v.ReadOnly && !v.Snapshot {
			s.fault("No snapshot before updates",
				fmt.Sprintf(`updates = "release" needs snapshot = true in volume %q. A newer version may convert the data, `+
					"and a rollback does not undo that.", v.Name), "patch", "updates")
		}
	}
}

// follow checks that a rule fits the version of the artifact.
func (s *serviceChecker) follow(text string) {
	if text == "" {
		return
	}
	refuse := func(why string) { s.fault("Invalid rule", sentence(why), "patch", "follow") }
	rule, err := patch.ParseRule(text)
	if err != nil {
		refuse(err.Error())
		return
	}
	if s.spec.Artifact.Checksum != "" {
		refuse("follow and the checksum of the artifact exclude each other, because other versions have other checksums")
	}
	if tag := patch.TagOf(s.spec.Artifact.Source); tag != "" {
		if err := rule.Check(tag); err != nil {
			refuse("follow: " + err.Error())
		}
	}
}

// DiffPatch lists the differences between two patch settings of a service: "patch.follow", "rollout.max_age". nil means
// no settings.
func DiffPatch(older, newer *core.PatchSpec) []core.Diff {
	return diffLeaves(flattenPatch(older), flattenPatch(newer), nil)
}

func flattenPatch(s *core.PatchSpec) []leaf {
	if s == nil {
		return nil
	}
	f := &flattener{section: sectionPatch}
	f.word("patch.follow", s.Follow)
	f.word("patch.auto", string(s.Auto))
	if s.Derive {
		f.word("patch.derive", "true")
	}
	if s.Updates != "" {
		f.word("patch.updates", string(s.Updates))
		f.add("patch.min_age", core.Duration(s.Wait()).String())
	}
	for _, w := range s.Windows {
		f.add("patch.window"+step(w.Name), fmt.Sprintf("%s to %s %s", w.From, w.To, w.Zone))
	}
	f.duration("rollout.max_age", s.MaxAge)
	return f.leaves
}
