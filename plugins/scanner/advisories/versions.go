package advisories

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/version"
)

// window is a range of affected versions.
type window struct {
	from  string // the first affected version; empty: all before the end
	until string // the first fixed version
	last  string // or the last affected version
}

// constraints converts the affected versions of a package to grype's rules. If some versions cannot be compared, it
// returns the rules for the others and an error.
func (a *osvAffected) constraints(e ecosystem) ([]grypedb.Range, error) {
	var rules []grypedb.Range
	var errs []error
	usable := false
	for _, r := range a.Ranges {
		if r.Type == "GIT" {
			continue // commits cannot be compared with package versions
		}
		usable = true
		windows, err := windowsOf(r.Events, e.format)
		errs = append(errs, err)
		for _, w := range windows {
			rule, err := w.rule(e.format)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			rules = append(rules, rule)
		}
	}
	listed, err := a.listed(rules, e.format)
	if listed != "" {
		rules = append(rules, grypedb.Range{
			Version: grypedb.Version{Type: e.format.String(), Constraint: listed},
			Fix:     &grypedb.Fix{State: grypedb.UnknownFixStatus},
		})
	}
	if !usable && len(a.Versions) == 0 {
		err = errNoVersions
	}
	return rules, errors.Join(append(errs, err)...)
}

// windowsOf converts the events of a range to windows. The events may have any order.
func windowsOf(events []osvEvent, format version.Format) ([]window, error) {
	type point struct {
		at   string
		kind int // sorts events with the same version
	}
	const introduced, fixed, last = 0, 1, 2
	var points []point
	for _, e := range events {
		switch {
		case e.Introduced != "":
			points = append(points, point{string(e.Introduced), introduced})
		case e.Fixed != "":
			points = append(points, point{string(e.Fixed), fixed})
		case e.Last != "":
			points = append(points, point{string(e.Last), last})
		case e.Limit != "" && e.Limit != "*":
			points = append(points, point{string(e.Limit), fixed})
		}
	}
	var failed error
	slices.SortStableFunc(points, func(a, b point) int {
		order, err := compare(a.at, b.at, format)
		if err != nil {
			failed = err
		}
		if order == 0 {
			return a.kind - b.kind
		}
		return order
	})
	if failed != nil {
		return nil, failed
	}
	var windows []window
	var open *window
	for _, p := range points {
		switch {
		case p.kind == introduced && open == nil:
			open = &window{from: p.at}
			if p.at == "0" {
				open.from = ""
			}
		case p.kind == fixed && open != nil:
			if p.at != open.from && p.at != "0" { // otherwise the window would be empty
				open.until = p.at
				windows = append(windows, *open)
			}
			open = nil
		case p.kind == last && open != nil:
			open.last = p.at
			windows = append(windows, *open)
			open = nil
		}
	}
	if open != nil {
		windows = append(windows, *open)
	}
	return windows, nil
}

func compare(a, b string, format version.Format) (int, error) {
	switch {
	case a == b:
		return 0, nil
	case a == "0": // before all other versions in every format
		return -1, nil
	case b == "0":
		return 1, nil
	}
	for _, v := range []string{a, b} {
		if err := version.New(v, format).Validate(); err != nil {
			return 0, fmt.Errorf("%q is not a version: %w", v, err)
		}
	}
	return version.New(a, format).Compare(version.New(b, format))
}

// rule converts a window to grype's syntax, and checks that grype interprets it correctly.
func (w window) rule(format version.Format) (grypedb.Range, error) {
	var parts []string
	fix := &grypedb.Fix{State: grypedb.NotFixedStatus}
	if w.from != "" {
		parts = append(parts, ">= "+w.from)
	}
	if w.until != "" {
		parts = append(parts, "< "+w.until)
		fix = &grypedb.Fix{State: grypedb.FixedStatus, Version: w.until}
	}
	if w.last != "" {
		parts = append(parts, "<= "+w.last)
	}
	constraint := strings.Join(parts, ", ")
	rule := grypedb.Range{Version: grypedb.Version{Type: format.String(), Constraint: constraint}, Fix: fix}
	for v, inside := range map[string]bool{w.from: true, w.last: true, w.until: false} {
		if v == "" {
			continue
		}
		if ok, err := satisfies(v, constraint, format); err != nil {
			return grypedb.Range{}, err
		} else if ok != inside {
			return grypedb.Range{}, fmt.Errorf("the range %q cannot be compared", constraint)
		}
	}
	return rule, nil
}

func satisfies(v, constraint string, format version.Format) (bool, error) {
	c, err := version.GetConstraint(constraint, format)
	if err != nil {
		return false, fmt.Errorf("the range %q cannot be compared: %w", constraint, err)
	}
	return c.Satisfied(version.New(v, format))
}

// listed returns a rule for the listed versions that are outside of all ranges.
func (a *osvAffected) listed(rules []grypedb.Range, format version.Format) (string, error) {
	covers := make([]version.Constraint, 0, len(rules))
	for _, rule := range rules {
		c, err := version.GetConstraint(rule.Version.Constraint, format)
		if err != nil {
			return "", err
		}
		covers = append(covers, c)
	}
	var single []string
	var errs []error
	for _, v := range a.Versions {
		one := version.New(string(v), format)
		if slices.ContainsFunc(covers, func(c version.Constraint) bool {
			ok, err := c.Satisfied(one)
			return ok && err == nil
		}) {
			continue
		}
		rule := "= " + string(v)
		if ok, err := satisfies(string(v), rule, format); err != nil || !ok {
			errs = append(errs, fmt.Errorf("%q is not a version", v))
			continue
		}
		single = append(single, rule)
	}
	return strings.Join(single, " || "), errors.Join(errs...)
}
