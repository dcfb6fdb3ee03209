package report

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// edition is the digest of a page that is made of the same records each time. If it changes, old reports can no longer
// be computed again: raise Edition, and put the new digest here.
const edition = "7 fe2106717bc99381e8e00ae1907ffe0686ace80a26bcdc7b166d4a789ac4187b"

func TestEdition(t *testing.T) {
	l := quarter(t, "KEY")
	request := node{key: "KEY"}.request(l)
	var all strings.Builder
	for _, f := range Frameworks {
		request.Framework = f.ID
		r, err := Build(t.Context(), l, request)
		if err != nil {
			t.Fatal(err)
		}
		page, err := printPage(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(page)
	}
	if have := fmt.Sprintf("%d %s", Edition, digest([]byte(all.String()))); have != edition {
		t.Errorf("the report is another one: raise Edition if it was released, and set edition to\n%q, not %q", have, edition)
	}
}

// A report of the last edition is still printed byte for byte as it was released.
func TestEditionWithoutDownloads(t *testing.T) {
	l := quarter(t, "KEY")
	request := node{key: "KEY"}.request(l)
	var all []byte
	for _, f := range Frameworks {
		request.Framework = f.ID
		r, err := Build(t.Context(), l, request)
		if err != nil {
			t.Fatal(err)
		}

		r.Edition = editionWithoutDownloads
		r.Controls = r.controlsOf(&f)
		r.Topics = slices.DeleteFunc(r.Topics, func(t Topic) bool { return r.lacksTopic(t.ID) })
		page, err := printPage(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page...)
	}

	if have := digest(all); have != "b8aed074a26cf585d8d0dbb87a1b0b535a3fe8e3a8e8b9a5c467da96d1b745a4" {
		t.Errorf("the pages have the digest %s", have)
	}
}

// Every control of the catalogues is either covered or listed as not covered, and its evidence exists.
func TestControls(t *testing.T) {
	annex := map[string]int{}
	for chapter, controls := range map[int]int{5: 37, 6: 8, 7: 14, 8: 34} {
		for n := 1; n <= controls; n++ {
			annex[fmt.Sprintf("%d.%d", chapter, n)] = 0
		}
	}
	iso, _ := FrameworkOf("iso27001")
	for _, c := range iso.Controls {
		annex[c.ID]++
	}
	span := regexp.MustCompile(`(\d)\.(\d+)(?: to \d\.(\d+))?`)
	for _, s := range iso.Silent {
		for _, m := range span.FindAllStringSubmatch(s.IDs, -1) {
			first, _ := strconv.Atoi(m[2])
			last, err := strconv.Atoi(m[3])
			if err != nil {
				last = first
			}
			for n := first; n <= last; n++ {
				annex[fmt.Sprintf("%s.%d", m[1], n)]++
			}
		}
	}
	for id, times := range annex {
		if times != 1 {
			t.Errorf("Annex A %s is named %d times", id, times)
		}
	}
	for _, f := range Frameworks {
		for _, c := range f.Controls {
			for _, id := range c.Topics {
				if topicOf(id) == nil {
					t.Errorf("%s %s: there is no table %q", f.ID, c.ID, id)
				}
			}
		}
	}
}

func TestVisible(t *testing.T) {
	for text, want := range map[string]string{
		"a\x1b[31mb": "a⟨001B⟩[31mb", "one\ntwo": "one two", "東京": "東京", "a\u2066b": "a⟨2066⟩b",
	} {
		if have := visible(text); have != want {
			t.Errorf("%q is shown as %q, want %q", text, have, want)
		}
	}
}
