package patch

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// Contents describes the vulnerabilities of an artifact for a service.
type Contents struct {
	Assessed bool                 // the artifact has been compared with advisories
	Open     []core.Vulnerability // without those that users have excluded
	Unknown  []string             // reasons why there may be more
	Failure  string               // reason why the content will not be known
}

// Compare compares a replacement with the current artifact. fixes has the vulnerabilities that it fixes, the worst
// first; refusal is the reason why it is not better. Both are empty until that is known. wanted is a vulnerability that
// must be fixed; empty: any.
func Compare(was, is *Contents, wanted string) (fixes []core.Vulnerability, refusal string) {
	if refusal := whyUnfit(was, is, wanted); refusal != "" || !is.Assessed {
		return nil, refusal
	}

	gone, came := without(was.Open, is.Open), without(is.Open, was.Open)
	if len(gone) == 0 {
		return nil, "the replacement has the same vulnerabilities" + listed(is.Open)
	}
	if len(came) > 0 && badness(&came[0]) <= badness(&gone[0]) {
		return nil, fmt.Sprintf("the replacement has the new vulnerability %s (%s), which is as severe as the fixed ones",
			came[0].ID, came[0].Severity)
	}
	return gone, ""
}

// whyUnfit says why a replacement is refused, whatever else it fixes; empty: it is not, or that is not known yet.
func whyUnfit(was, is *Contents, wanted string) string {
	switch {
	case is.Failure != "":
		return "the content of the replacement is not known: " + is.Failure
	case !is.Assessed:
		return ""
	}
	for _, why := range is.Unknown {
		if !slices.ContainsFunc(was.Unknown, func(before string) bool { return isSameGap(before, why) }) {
			return "less is known of the replacement: " + why
		}
	}
	if i := slices.IndexFunc(is.Open, func(v core.Vulnerability) bool {
		return wanted != "" && v.IsCalled(wanted)
	}); i >= 0 {
		return fmt.Sprintf("the replacement has %s, too: %s %s", wanted, is.Open[i].Package, is.Open[i].Version)
	}
	return ""
}

// numbers matches counts and versions, and the ids of advisories, which isSameGap keeps.
var numbers = regexp.MustCompile(`\b[A-Z]+-[\w:-]+|\d[\d.]*`)

// isSameGap reports whether two reasons of an incomplete assessment differ only in counts and versions. A rebuilt image
// without advisories for alpine 3.18.5 is known as well as the one without advisories for alpine 3.18.4.
func isSameGap(a, b string) bool {
	plain := func(text string) string {
		return numbers.ReplaceAllStringFunc(text, func(found string) string { return strings.TrimLeft(found, "0123456789.") })
	}
	return plain(a) == plain(b)
}

func listed(all []core.Vulnerability) string {
	if len(all) == 0 {
		return ""
	}
	return ", such as " + all[0].ID
}

// without returns the vulnerabilities of all that others does not have, the worst first.
func without(all, others []core.Vulnerability) []core.Vulnerability {
	out := slices.DeleteFunc(slices.Clone(all), func(v core.Vulnerability) bool {
		return slices.ContainsFunc(others, func(o core.Vulnerability) bool { return o.IsCalled(v.ID) || v.IsCalled(o.ID) })
	})
	slices.SortStableFunc(out, func(a, b core.Vulnerability) int {
		if x, y := badness(&a), badness(&b); x != y {
			return x - y
		}
		return strings.Compare(a.ID, b.ID)
	})
	return out
}

// badness is lower for worse vulnerabilities. Exploited ones are first.
func badness(v *core.Vulnerability) int {
	if v.Exploited {
		return -1
	}
	return v.Severity.Effective().Rank()
}

// IsDue reports whether a vulnerability causes an automatic patch of a service.
func IsDue(spec *core.PatchSpec, v *core.Vulnerability) bool {
	return spec.Auto != "" && (v.Exploited || v.Severity.IsAtLeast(spec.Auto))
}
