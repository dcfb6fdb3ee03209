package spec_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

func patched(t *testing.T, artifact, blocks string) (core.Set, string) {
	t.Helper()
	dir := write(t, map[string]string{"set.hcl": `
service "web" {
  artifact {
    ` + artifact + `
  }
  compute "process" { command = ["./web"] }
  ` + blocks + `
}`})
	sources, diags := spec.Load([]string{dir})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	set, diags := sources.Evaluate(spec.Options{Schemas: testDrivers})
	return set, text(t, diags, sources.Files())
}

// The patch block belongs to the service and not to its revisions.
func TestPatchIsOfTheService(t *testing.T) {
	t.Parallel()
	set, diags := patched(t, `source = "web:1.4.2"`, `
  patch {
    follow = "1.4.X"
    auto   = "High"
    window "nights" {
      from = "mon-fri 2:00"
      to   = "Mon-Fri 05:00"
    }
  }
  rollout { max_age = "14d" }`)
	if diags != "" {
		t.Fatal(diags)
	}
	want := &core.PatchSpec{
		Follow: "1.4.x", Auto: core.AdvisoryHigh, MaxAge: core.Duration(14 * 24 * time.Hour), Windows: []core.PolicyWindow{
			{Name: "nights", From: "Mon-Fri 02:00", To: "Mon-Fri 05:00", Zone: "UTC"},
		},
	}
	d := set.Services[0]
	if !reflect.DeepEqual(d.Patch, want) || d.NoPatch {
		t.Errorf("%+v", d.Patch)
	}
	without, _ := patched(t, `source = "web:1.4.2"`, "")
	if !without.Services[0].NoPatch || without.Services[0].Patch != nil ||
		!reflect.DeepEqual(without.Services[0].Spec, d.Spec) {
		t.Errorf("%+v", without.Services[0])
	}
	if diff := spec.DiffPatch(nil, want); len(diff) != 4 ||
		diff[3] != (core.Diff{Path: "rollout.max_age", New: "336h0m0s"}) {
		t.Errorf("%+v", diff)
	}
}

func TestPatchFaults(t *testing.T) {
	t.Parallel()
	for blocks, want := range map[string]string{
		`patch { follow = "1.4.2" }`: `write "1.4.2.x"`,
		`patch { follow = "1.5.x" }`: `"1.4.2" is not a version that matches`,
		`patch { auto = "critcal" }`: `Did you mean "critical"?`,
		`patch { auto = true }`:      `Unknown severity`,
		`patch { folow = "1.4.x" }`:  `follow`,
		"patch {\nwindow \"n\" {\nfrom = \"Mon 02:00\"\nto = \"never\"\n}\n}": `Invalid window`,
		`rollout { max_age = "0s" }`:                                          `greater than 0`,
		`rollout { max_age = "10s" }`:                                         `max_age`,
		`rollout { max_age = "14" }`:                                          `14`,
		"patch {}\n patch {}":                                                 `one patch block`,
	} {
		if _, diags := patched(t, `source = "web:1.4.2"`, blocks); !strings.Contains(diags, want) {
			t.Errorf("%s: %s", blocks, diags)
		}
	}
	sum := `checksum = "sha256:` + strings.Repeat("a", 64) + `"`
	if _, diags := patched(t, "source = \"web:1.4.2\"\n"+sum, `patch { follow = "1.4.x" }`); !strings.Contains(diags,
		"checksum") {
		t.Error(diags)
	}
}
