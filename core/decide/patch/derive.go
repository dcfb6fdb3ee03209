package patch

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// CannotDerive begins the note of a step for which nothing was derived.
	CannotDerive = "cannot derive: "

	// maxPause is the longest time between automatic attempts to derive. The pause begins with two hours, and doubles.
	maxPause = 24 * time.Hour
	// maxLeft is the number of remaining vulnerabilities that a step explains.
	maxLeft = 5
)

// Derivation has the facts that decide whether a step derives its replacement.
type Derivation struct {
	Obstacle  string               // why nothing can be derived, whatever the vulnerabilities are
	Types     []string             // of the packages that can be upgraded; nil: all
	Parent    []core.Vulnerability // the open ones of the origin
	TakenBack time.Time            // when the service got the last derived artifact that it has left again
	Refused   []time.Time          // of the attempts that gave nothing better
}

// Evidence is the difference between the SBOMs of a derived artifact and of its parent.
type Evidence struct {
	Changes   []core.PackageChange
	IsForeign bool  // the SBOMs come from different programs, which may not see the same packages
	Err       error // why they cannot be compared now
}

// Upgrade is a vulnerable package that has a fix.
type Upgrade struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Version string   `json:"version"`
	Fixed   []string `json:"fixed"` // the versions that its advisories name
}

// plainName matches the names that are neither options nor syntax for a command. They come from the artifact.
var plainName = regexp.MustCompile(`^[\w@][\w.+/:-]*$`)

// whyUnfixable says why no upgrade can fix a vulnerability; empty: one can.
func (d *Derivation) whyUnfixable(v *core.Vulnerability) string {
	switch {
	case d.Types != nil && !slices.Contains(d.Types, v.Type):
		return fmt.Sprintf("%s is in %s (%s), a library of the application: build the application again",
			v.ID, v.Package, v.Type)
	case len(v.Fixed) == 0:
		return fmt.Sprintf("%s has no fixed version of %s yet", v.ID, v.Package)
	case !plainName.MatchString(v.Package):
		return fmt.Sprintf("%s is in %q, which is not a valid name of a package", v.ID, v.Package)
	}
	return ""
}

// Upgrades returns the packages to upgrade in the origin, sorted. So a second patch has those of the first one, too.
func (n *Situation) Upgrades() (list []Upgrade) {
	for _, v := range slices.Concat(n.Derivation.Parent, n.Was.Open) {
		if n.Derivation.whyUnfixable(&v) != "" {
			continue
		}

		at, found := slices.BinarySearchFunc(list, v, func(u Upgrade, v core.Vulnerability) int {
			return cmp.Or(strings.Compare(u.Type, v.Type), strings.Compare(u.Name, v.Package))
		})
		if !found {
			list = slices.Insert(list, at, Upgrade{Name: v.Package, Type: v.Type, Version: v.Version})
		}
		list[at].Fixed = slices.Compact(slices.Sorted(slices.Values(append(list[at].Fixed, v.Fixed...))))
	}
	return list
}

// targets returns the vulnerabilities that a patch is for, the worst first.
func (n *Situation) targets(p *core.Patch, of *Contents) []core.Vulnerability {
	return slices.DeleteFunc(without(of.Open, nil), func(v core.Vulnerability) bool {
		isOther := p.Vulnerability != "" && !v.IsCalled(p.Vulnerability)
		return isOther || p.Auto && !IsDue(&n.Spec, &v)
	})
}

// WhyNotDerive says why a patch does not derive for a service now; empty: it does.
func (n *Situation) WhyNotDerive(p *core.Patch, now time.Time) string {
	d, targets := &n.Derivation, n.targets(p, &n.Was)
	isUnfixable := func(v core.Vulnerability) bool { return d.whyUnfixable(&v) != "" }
	fixable := slices.DeleteFunc(slices.Clone(targets), isUnfixable)

	switch {
	case d.Obstacle != "":
		return d.Obstacle
	case len(targets) == 0:
		return "no vulnerability is open any more"
	case len(fixable) == 0:
		return d.whyUnfixable(&targets[0])
	case p.Auto:
		return d.whyWait(d.newest(fixable), now)
	}
	return ""
}

// newest returns when the last of some vulnerabilities became known. The parent has known them longest.
func (d *Derivation) newest(all []core.Vulnerability) (newest time.Time) {
	for _, v := range all {
		if i := slices.IndexFunc(d.Parent, func(o core.Vulnerability) bool { return o.IsCalled(v.ID) }); i >= 0 {
			v = d.Parent[i]
		}
		if v.Since.After(newest) {
			newest = v.Since
		}
	}
	return newest
}

// whyWait says why an automatic patch does not repeat what was tried since the newest vulnerability became known.
func (d *Derivation) whyWait(known, now time.Time) string {
	if d.TakenBack.After(known) {
		return "an artifact that was derived for these vulnerabilities has failed, or was taken back"
	}

	var next time.Time
	pause := time.Hour
	for _, at := range slices.SortedFunc(slices.Values(d.Refused), time.Time.Compare) {
		if !at.Before(known) {
			pause = min(2*pause, maxPause)
			next = at.Add(pause)
		}
	}
	if now.Before(next) {
		return "the last attempt gave nothing better; the next one is after " + next.UTC().Format(time.RFC3339)
	}
	return ""
}

// Reject handles a step that has no replacement, or none that is better. If the source is the reason, it may derive.
func Reject(s *core.PatchStep, n *Situation, p *core.Patch, reason string) {
	s.State, s.Note, s.Fixes, s.Left = core.StepRefused, reason, nil, nil
	switch {
	case s.To.IsDerived():
		s.Left = n.Derivation.explainLeft(n.targets(p, &n.Is))
	case s.From.IsDerived() && n.Was.Assessed && len(n.targets(p, &n.Was)) == 0:
		s.State, s.Note = core.StepSkipped, "it keeps its derived artifact: "+reason
	case s.Derive:
		s.State, s.Note, s.To = core.StepScanning, "it derives a replacement: "+reason, core.Artifact{}
	}
}

// explainLeft says why a derived artifact still has vulnerabilities.
func (d *Derivation) explainLeft(left []core.Vulnerability) (reasons []string) {
	for _, v := range without(left, nil) {
		reasons = append(reasons, cmp.Or(d.whyUnfixable(&v), fmt.Sprintf(
			"%s needs %s %s, and the upgrade has left %s: the mirror lacks that version, or the package is held",
			v.ID, v.Package, english.Or(v.Fixed), v.Version)))
	}
	return english.Shorten(reasons, maxLeft)
}

// acceptDerived makes a step ready whose derived replacement is better, once its packages are known.
func acceptDerived(s *core.PatchStep, n *Situation, fixes []core.Vulnerability) {
	if n.Evidence == nil {
		return
	}
	if n.Evidence.Err != nil {
		s.Note = "it waits: " + n.Evidence.Err.Error()
		return
	}

	changes := n.Evidence.Changes
	if n.Evidence.IsForeign {
		// A package that only the other program has seen is unknown now, and not gone (I16).
		for _, c := range changes {
			if c.To == "" && slices.ContainsFunc(fixes, func(v core.Vulnerability) bool { return v.Package == c.Name }) {
				s.State = core.StepRefused
				s.Note = "less is known of the replacement: its scan does not find " + c.Name + ", which the parent's SBOM has"
				return
			}
		}
		isInOne := func(c core.PackageChange) bool { return c.From == "" || c.To == "" }
		changes = slices.DeleteFunc(slices.Clone(changes), isInOne)
	}

	s.State, s.Note, s.Fixes = core.StepReady, "", idsOf(fixes)
	s.Packages, s.Left = changes, n.Derivation.explainLeft(n.Is.Open)
}

// judgeReturn judges the artifact of the source for a service that has a derived one. It need not be better.
func judgeReturn(s *core.PatchStep, n *Situation, p *core.Patch, now time.Time) {
	gone, came := without(n.Was.Open, n.Is.Open), without(n.Is.Open, n.Was.Open)
	targets := n.targets(p, &n.Was)
	fixesNothing := len(targets) > 0 && len(without(targets, n.Is.Open)) == 0
	canDerive := s.Derive && n.WhyNotDerive(p, now) == ""

	switch refusal := whyUnfit(&n.Was, &n.Is, p.Vulnerability); {
	case refusal != "":
		Reject(s, n, p, refusal)
	case !n.Is.Assessed:
	case len(came) > 0:
		Reject(s, n, p, "the artifact of the source has "+came[0].ID+", and the derived one does not")
	case fixesNothing && canDerive:
		Reject(s, n, p, "the artifact of the source has "+targets[0].ID+", too")
	case s.State == core.StepScanning:
		s.State, s.Note, s.Fixes = core.StepReady, "", idsOf(gone)
	}
}

// DescribePackages lists at most a number of changes for people.
func DescribePackages(changes []core.PackageChange, most int) string {
	texts := make([]string, len(changes))
	for i, c := range changes {
		texts[i] = c.String()
	}
	return strings.Join(english.Shorten(texts, most), ", ")
}
