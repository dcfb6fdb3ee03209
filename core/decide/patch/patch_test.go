package patch_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
)

func TestNewer(t *testing.T) {
	t.Parallel()
	tags := strings.Fields(
		`latest 1 1.4 1.4.1 1.4.2 1.4.3 1.4.10 1.4.11-rc1 1.5.0 2.0.0 1.4.3-alpine 1.4.4-alpine 1.4.9-slim v1.4.5 v1.4.6
		1.4.2.1 20250101 20260101 1.4.99-nightly 3.12-slim 3.13-slim 3.12-slim-bookworm 3.13-slim-bookworm
	1.4.7-r0 1.4.7-r2 1.4.6-r9 001.4.12 4.8.1 4.8-20250909 2025.11.1 2026.02.0`)
	for _, c := range []struct{ rule, tag, want string }{
		// compares numbers, not text; neither release candidates nor other variants
		{"1.4.x", "1.4.2", "001.4.12 1.4.10 1.4.7-r2 1.4.7-r0 1.4.6-r9 1.4.3"},
		{"1.x", "1.4.3", "1.5.0 001.4.12 1.4.10 1.4.7-r2 1.4.7-r0 1.4.6-r9"},
		{"1.4.x", "1.4.3-alpine", "1.4.4-alpine"},
		{"v1.4.x", "v1.4.5", "v1.4.6"},
		{"3.x", "3.12-slim-bookworm", "3.13-slim-bookworm"},
		{"x", "20250101", "20260101"},
		{"1.4.x", "1.4.7-r0", "001.4.12 1.4.10 1.4.7-r2"},
		{"1.x", "1.4", ""}, // 1.5.0 is another kind of tag: the publisher updates 1.4
		{"1.4.x", "latest", ""},
		{"4.x", "4.8.1", ""}, // a date after a dash is not a part of the version
		{"x", "2025.11.1", "2026.02.0"},
		{"1.5.x", "1.4.2", ""},
	} {
		rule, err := patch.ParseRule(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(rule.Newer(c.tag, tags), " "); got != c.want {
			t.Errorf("%s, %s: %q, want %q", c.rule, c.tag, got, c.want)
		}
	}
}

func TestRulesThatAreRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"1.4.2": `write "1.4.2.x"`, "latest": "numbers, and x", "*": "numbers, and x", "1.x.3": "numbers, and x",
		"": "numbers, and x", "^1.4": "numbers, and x",
	} {
		if _, err := patch.ParseRule(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
	rule, _ := patch.ParseRule("1.4.x")
	for tag, want := range map[string]string{
		"latest": "has no number", "1.4": "not a version that matches", "1.5.1": "not a version that matches", "1.4.7": "",
	} {
		if err := rule.Check(tag); want == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", tag, err)
		}
	}
}

func TestTags(t *testing.T) {
	t.Parallel()
	for source, want := range map[string][2]string{
		"shop:1.4.2":                            {"1.4.2", "shop:9"},
		"registry.example:5000/team/shop:1.4.2": {"1.4.2", "registry.example:5000/team/shop:9"},
		"docker.io/library/redis:7":             {"7", "docker.io/library/redis:9"},
		"shop":                                  {"", "shop:9"},
		"shop:1@sha256:" + strings.Repeat("a", 64): {"1", "shop:9"},
		"./shop.tar.gz":                {"", ""},
		"https://example.com/shop:1.4": {"", ""},
	} {
		got, err := patch.WithTag(source, "9")
		if patch.TagOf(source) != want[0] || got != want[1] || (err != nil) != (want[1] == "") {
			t.Errorf("%s: %q, %q, %v", source, patch.TagOf(source), got, err)
		}
	}
}

var noon = time.Date(2026, 6, 3, 12, 0, 0, 0, time.UTC) // a Wednesday

func aging(count int, age time.Duration) *patch.Aging {
	a := &patch.Aging{Service: "web", Count: count, Spec: &core.PatchSpec{MaxAge: core.Duration(100 * time.Hour)}}
	for i := range count {
		a.Instances = append(a.Instances, patch.Aged{ID: fmt.Sprintf("web-%03d", i), Created: noon.Add(-age), Healthy: true})
	}
	return a
}

// Instances with the same start time are replaced at different times, and none becomes older than the maximum.
func TestAgesAreSpread(t *testing.T) {
	t.Parallel()
	was, next := 0, time.Time{}
	for age := 89 * time.Hour; age <= 100*time.Hour; age += time.Hour {
		a := aging(1000, age)
		ids, again := patch.TooOld(a, noon)
		if len(ids) > 100 {
			t.Errorf("after %s %d at a time", age, len(ids))
		}
		a.Count = 100_000 // disables the limit
		for i := range a.Instances {
			a.Instances[i].Healthy = true
		}
		if age < 90*time.Hour && (len(ids) != 0 || again.IsZero()) {
			t.Errorf("after %s %d, again %s", age, len(ids), again)
		}
		if age == 95*time.Hour && len(ids) != 100 {
			t.Errorf("after %s %d", age, len(ids))
		}
		was, next = max(was, len(ids)), again
	}
	if was != 100 || !next.IsZero() {
		t.Errorf("%d at most, then %s", was, next)
	}
}

func TestTooOld(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*patch.Aging)
		want int
		next time.Time
	}{
		"one at least": {want: 1},
		"a tenth": {
			edit: func(a *patch.Aging) { a.Count = 30; a.Instances = aging(30, 101*time.Hour).Instances }, want: 3,
		},
		"no bound":                 {edit: func(a *patch.Aging) { a.Spec.MaxAge = 0 }},
		"during a rollout":         {edit: func(a *patch.Aging) { a.Busy = "rollout web/3 is under way" }},
		"one is replaced already":  {edit: func(a *patch.Aging) { a.Instances[2].Replaced = true }},
		"one is not healthy":       {edit: func(a *patch.Aging) { a.Instances[2].Healthy = false }},
		"one is missing":           {edit: func(a *patch.Aging) { a.Instances = a.Instances[1:] }},
		"scaled to none":           {edit: func(a *patch.Aging) { a.Count, a.Instances = 0, nil }},
		"within a window":          {edit: window("10:00", "14:00"), want: 1},
		"before a window":          {edit: window("22:00", "04:00"), next: noon.Add(10 * time.Hour)},
		"a window that never came": {edit: window("2025-01-01 00:00", "2025-01-02 00:00")},
	} {
		a := aging(4, 101*time.Hour)
		if c.edit != nil {
			c.edit(a)
		}
		ids, next := patch.TooOld(a, noon)
		if len(ids) != c.want || !next.Equal(c.next) {
			t.Errorf("%s: %v, %s", name, ids, next)
		}
	}
	a := aging(4, 101*time.Hour)
	a.Instances[2].Created = noon.Add(-200 * time.Hour)
	if ids, _ := patch.TooOld(a, noon); !slices.Equal(ids, []string{"web-002"}) {
		t.Errorf("not the oldest: %v", ids)
	}
}

func window(from, to string) func(*patch.Aging) {
	return func(a *patch.Aging) {
		a.Spec.Windows = []core.PolicyWindow{{Name: "x", From: from, To: to, Zone: "UTC"}}
	}
}
