package query

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Two nodes store everything, and each of them was down for a while. Together they have all samples.
func TestJoinedDatabases(t *testing.T) {
	t.Parallel()
	begin := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	// from writes series as "web: 12..5", one digit per minute.
	from := func(node, target string, series ...string) reply {
		r := reply{place: place{node, "instar", target}, result: sdk.Result{Status: sdk.ResultOK}}
		for _, text := range series {
			name, values, _ := strings.Cut(text, ": ")
			s := sdk.Series{Labels: map[string]string{"service": name}}
			for minute, digit := range values {
				if digit != '.' {
					s.Samples = append(s.Samples, sdk.Sample{
						At: begin.Add(time.Duration(minute) * time.Minute), Value: float64(digit - '0'),
					})
				}
			}
			r.result.Series = append(r.result.Series, s)
		}
		return r
	}
	text := func(all []sdk.Series) string {
		var out []string
		for _, s := range all {
			values := []byte("......")
			for _, p := range s.Samples {
				values[int(p.At.Sub(begin)/time.Minute)] = '0' + byte(p.Value)
			}
			out = append(out, fmt.Sprintf("%s: %s", s.Labels["service"], values))
		}
		return strings.Join(out, ", ")
	}
	for name, c := range map[string]struct {
		best   reply
		others []reply
		want   string
	}{
		"down in the middle": {
			from("n1", "local", "web: 12..56"), []reply{from("n2", "local", "web: ..345.")}, "web: 123456",
		},
		"the other one came later": {
			from("n2", "local", "web: ..3456"), []reply{from("n1", "local", "web: 123...")}, "web: 123456",
		},
		"a service that is gone": {
			from("n1", "local", "web: ...456"),
			[]reply{from("n2", "local", "api: 12....", "web: .23...")},
			"web: .23456, api: 12....",
		},
		"nothing is mixed": {
			from("n1", "local", "web: 123456"), []reply{from("n2", "local", "api: 123456")}, "web: 123456",
		},
		"another target": {
			from("n1", "local", "web: 12.456"), []reply{from("n2", "other", "web: ..3...")}, "web: 12.456",
		},
	} {
		if got := text(joined(&c.best, append([]reply{c.best}, c.others...))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
