package simulate

import (
	"slices"
	"testing"
)

func TestOnlyWhatBrokeAtZeroIsUntried(t *testing.T) {
	const stop, start = "service scale shop-db 0 -wait", "service scale shop-db 1 -wait"
	const wrongSecret = "secret set shop-key < shop-3-wrong"
	for _, c := range []struct {
		lines []string
		want  bool
	}{
		{[]string{stop, wrongSecret, start}, true},
		{[]string{stop, "apply -yes shop-db.2.crash.hcl", start}, true},
		{[]string{stop, start, wrongSecret}, false},
		{[]string{wrongSecret, stop, start}, false},
		{[]string{stop, "secret set blog-key < blog-3-wrong", start}, false},
		{[]string{stop, "apply -yes shop-db.2.hcl", start}, false},
	} {
		var u untried
		for _, line := range c.lines {
			u.begin(parseStep(line))
			u.succeed(parseStep(line))
		}

		if got := slices.Contains(u.broken, db); got != c.want {
			t.Errorf("%q: untried is %t, want %t", c.lines, got, c.want)
		}
	}
}
