package simulate

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestASeedGivesOneText(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for seed := range uint64(40) {
		h := Draw(seed, seed%3 == 0)
		text := h.String()
		if text != Draw(seed, seed%3 == 0).String() || seen[text] {
			t.Fatalf("seed %d gives two texts, or that of another seed", seed)
		}
		seen[text] = true
		parsed, err := parse([]byte(text))
		if err != nil || !reflect.DeepEqual(parsed.Steps, h.Steps) || parsed.String() != text {
			t.Fatalf("seed %d: %v: parsed as\n%s\nfrom\n%s", seed, err, parsed, text)
		}
	}
}

func TestUnknownStepIsNamed(t *testing.T) {
	t.Parallel()
	if _, err := parse([]byte("# why\nkill n1\nexplode n1\n")); err == nil || !strings.Contains(err.Error(), "line 3") {
		t.Error(err)
	}
}

func TestShrinkKeepsTheLinesThatMatter(t *testing.T) {
	t.Parallel()
	h, calls := Draw(2, false), 0
	h.Steps[3], h.Steps[17] = parseStep("sleep first"), parseStep("sleep second")
	shrunk := shrink(t.Context(), h, func(h History) bool {
		calls++
		has := func(word string) bool { return slices.ContainsFunc(h.Steps, func(s Step) bool { return s.has(word) }) }
		return has("first") && has("second") && calls%7 != 0 // the timing is not always right
	})
	if got := shrunk.String(); got != "sleep first\nsleep second\n" {
		t.Error(got)
	}
}
