package patch

import (
	"testing"

	"github.com/instarhq/instar/core"
)

// A replacement is refused for a new gap in the data, but not for the same gap with other numbers.
func TestGapsOfAReplacement(t *testing.T) {
	for _, c := range []struct {
		was, is string
		refused bool
	}{
		{"no advisories for alpine 3.18.4", "no advisories for alpine 3.18.12", false},
		{"the distribution of 95 deb packages is not known", "the distribution of 101 deb packages is not known", false},
		{"no advisories for alpine 3.18.4", "no advisories for debian 12.5", true},
		{"CVE-2022-44570 about rack could not be read", "CVE-2022-44571 about rack could not be read", true},
	} {
		was := Contents{Assessed: true, Open: []core.Vulnerability{{ID: "CVE-2021-23337"}}, Unknown: []string{c.was}}
		if fixes, refusal := Compare(&was, &Contents{Assessed: true, Unknown: []string{c.is}},
			""); (refusal != "") != c.refused || (len(fixes) == 0) != c.refused {
			t.Errorf("%s, then %s: fixes %v, refusal %q", c.was, c.is, fixes, refusal)
		}
	}
}
