package table

import (
	"regexp"
	"testing"
)

func TestWrapBreaksProseButNoCommand(t *testing.T) {
	for _, want := range []string{
		"error: the repository has no\n       backup of this cluster",
		"! to undo that:\n  instar volume restore db a-long-name",
		" hint: run this on the node:\n       ufw prepend allow in from any to any port 80",
		"it is shown by\n  `instar policy show a, b; c`",
		"open it:\n  nft add rule x y tcp dport { 80, 443 } accept",
		"short",
	} {
		line := regexp.MustCompile(`\n +`).ReplaceAllString(want, " ")
		if got := (Style{Columns: 30}).Wrap(line); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
		if got := (Style{}).Wrap(line); got != line {
			t.Errorf("in a pipe: %q", got)
		}
	}
}
