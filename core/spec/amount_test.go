package spec_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/spec"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30s": 30 * time.Second, "30 s": 30 * time.Second, "30\u00A0s": 30 * time.Second, " 1h30m ": 90 * time.Minute,
		"1h 30m": 90 * time.Minute,
		"1 hour": time.Hour, "2 hours": 2 * time.Hour, "1d": 24 * time.Hour, "1.5 days": 36 * time.Hour,
		"1w": 168 * time.Hour, "1d 12h": 36 * time.Hour,
		"5 min": 5 * time.Minute, "10 Seconds": 10 * time.Second, "1H": time.Hour, "0": 0, "0s": 0, "-1s": -time.Second,
		"250ms": 250 * time.Millisecond,
	} {
		if got, err := spec.ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", " ", "30", "1M", "1 2s", "s", "1,5h", "1 month", "1y", "1h and a bit", "1e9d", "99999999d",
	} {
		if got, err := spec.ParseDuration(text); err == nil || !strings.Contains(err.Error(), "write a number with a unit") {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
}

func TestMemory(t *testing.T) {
	for text, want := range map[string]int64{"1Gi": 1 << 30, "512Mi": 512 << 20, "64\u00A0MiB": 64 << 20} {
		if got, err := spec.ParseBytes(text); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	if _, err := spec.ParseBytes("64M"); err == nil ||
		!strings.Contains(err.Error(), "write 64MiB for powers of 1024, or 64MB for powers of 1000") {
		t.Error(err)
	}
}

func TestCPU(t *testing.T) {
	for _, c := range []struct {
		cpu  string
		want int64
		says string
	}{
		{"200", 200, ""},
		{`"200"`, 200, ""},
		{`"500m"`, 500, ""},
		{`"0.5 cores"`, 500, ""},
		{`"2 cores"`, 2000, ""},
		{`"1 core"`, 1000, ""},
		{`"0.1 CPU"`, 100, ""},
		{"0", 0, ""},
		{"null", 0, ""},
		{`"5m"`, 5, ""},
		{`"0.7 cores"`, 700, ""},
		{"1", 1, `gets only 1/1000 of a core. For whole cores, write "1 cores"`},
		{"9", 9, "gets only 9/1000"},
		{"0.5", 0, `for 0.5 cores write "0.5 cores"`},
		{`"half"`, 0, "is not a valid amount of cpu"},
		{`"0.0001 cores"`, 0, "not a whole number of thousandths"},
	} {
		set, sources, diags := tryEvaluate(t,
			"service \"a\" {\n compute \"docker\" {}\n resources {\n cpu = "+c.cpu+"\n }\n}\n", spec.Options{})
		got := text(t, diags, sources.Files())
		if !strings.Contains(got, c.says) || c.says == "" && len(diags) > 0 {
			t.Errorf("cpu = %s: %s, want %q", c.cpu, got, c.says)
		}
		if !diags.HasErrors() && set.Services[0].Spec.Resources.CPU != c.want {
			t.Errorf("cpu = %s: %d, want %d", c.cpu, set.Services[0].Spec.Resources.CPU, c.want)
		}
	}
}

func TestHostOfOtherLetters(t *testing.T) {
	set := evaluate(t, "service \"a\" {\n compute \"docker\" {}\n port \"http\" {}\n health \"http\" {}\n"+
		" route \"a\" {\n listen = \":80\"\n host = \"Bücher.example\"\n }\n}\n", spec.Options{})
	if got := set.Services[0].Spec.Routes[0].Host; got != "xn--bcher-kva.example" {
		t.Error(got)
	}
}
