package patch

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestLimits(t *testing.T) {
	auto, upload := core.PatchSpec{Auto: core.AdvisoryHigh}, core.Artifact{Source: core.UploadRoot + "/a"}
	for name, c := range map[string]struct {
		spec     core.PatchSpec
		artifact core.Artifact
		want     string
	}{
		"a tag":        {auto, core.Artifact{Source: "web:1"}, ""},
		"only max_age": {core.PatchSpec{MaxAge: 1}, upload, ""},
		"an upload":    {auto, upload, "NOT patched"},
		"no artifact":  {auto, core.Artifact{}, "no artifact"},
		"a checksum":   {auto, core.Artifact{Source: "/web", Checksum: "sha256:00"}, "checksum"},
		"a digest":     {auto, core.Artifact{Source: "web@sha256:00"}, "digest"},
		"derive":       {core.PatchSpec{Auto: core.AdvisoryHigh, Derive: true}, upload, "only upgrade"},
		"follow":       {core.PatchSpec{Follow: "1.x"}, upload, "follows no"},
	} {
		got := strings.Join(Limits(&c.spec, c.artifact), "")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
