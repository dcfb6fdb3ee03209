package advisories

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	grypedb "github.com/anchore/grype/grype/db/v6"
	"github.com/anchore/grype/grype/version"
)

// bound is one end of a range of versions.
type bound struct {
	version  string // empty: the range has no such end
	included bool
}

// span is a range of versions that are not affected.
type span struct{ from, to bound }

// rulesOutside returns the rules for all versions outside of some ranges. The Ruby Advisory Database names only the
// versions that are not affected: "~> 2.0.9, >= 2.0.9.2".
func rulesOutside(ranges []string, format version.Format) ([]grypedb.Range, error) {
	spans := make([]span, len(ranges))
	for n, text := range ranges {
		var err error
		spans[n], err = spanOf(text, format)
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return order(a.from.version, b.from.version, format) })
	var rules []grypedb.Range
	var reached bound // the end of the spans so far
	for _, s := range spans {
		if order(reached.version, s.from.version, format) < 0 {
			rules = append(rules, ruleBetween(reached, s.from, format))
		}
		if s.to.version == "" {
			return rules, nil
		}
		if order(reached.version, s.to.version, format) < 0 {
			reached = s.to
		}
	}
	return append(rules, ruleBetween(reached, bound{}, format)), nil
}

// order compares two valid versions. The empty one is the lowest.
func order(a, b string, format version.Format) int {
	if a == "" || b == "" {
		return len(a) - len(b)
	}
	result, _ := compare(a, b, format) // spanOf has checked them
	return result
}

// ruleBetween returns the rule for the versions between the end of a span and the start of the next one.
func ruleBetween(end, start bound, format version.Format) grypedb.Range {
	var parts []string
	fix := &grypedb.Fix{State: grypedb.NotFixedStatus}
	switch {
	case end.included:
		parts = append(parts, "> "+end.version)
	case end.version != "":
		parts = append(parts, ">= "+end.version)
	}
	switch {
	case start.included:
		parts, fix = append(parts, "< "+start.version), &grypedb.Fix{State: grypedb.FixedStatus, Version: start.version}
	case start.version != "":
		parts = append(parts, "<= "+start.version)
	}
	return grypedb.Range{Version: grypedb.Version{Type: format.String(), Constraint: strings.Join(parts, ", ")}, Fix: fix}
}

var comparison = regexp.MustCompile(`^\s*(~>|>=|<=|>|<|=|)\s*(\d[\w.+-]*)\s*$`)

// spanOf parses comparisons that are separated by commas.
func spanOf(text string, format version.Format) (s span, err error) {
	for part := range strings.SplitSeq(text, ",") {
		m := comparison.FindStringSubmatch(part)
		if len(m) < 3 || version.New(m[2], format).Validate() != nil {
			return span{}, fmt.Errorf("the range %q cannot be compared", text)
		}
		from := bound{version: m[2], included: m[1] != ">" && m[1] != "<"}
		to := from
		switch m[1] {
		case "~>":
			to = bound{version: nextSeries(m[2])}
		case ">", ">=":
			to = bound{}
		case "<", "<=":
			from = bound{}
		}
		if order(s.from.version, from.version, format) < 0 {
			s.from = from
		}
		if to.version != "" && (s.to.version == "" || order(to.version, s.to.version, format) < 0) {
			s.to = to
		}
	}
	return s, nil
}

var leadingNumbers = regexp.MustCompile(`^\d+(?:\.\d+)*`)

// nextSeries returns the first version that "~>" does not allow: 2.1 for 2.0.9.
func nextSeries(v string) string {
	numbers := strings.Split(leadingNumbers.FindString(v), ".")
	numbers = numbers[:max(1, len(numbers)-1)]
	last, _ := strconv.Atoi(numbers[len(numbers)-1]) // it has only digits
	numbers[len(numbers)-1] = strconv.Itoa(last + 1)
	return strings.Join(numbers, ".")
}
