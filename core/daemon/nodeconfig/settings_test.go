package nodeconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk/kit/setting"
)

func TestHintsAreValidSettings(t *testing.T) {
	for _, c := range []struct{ hint, path, want string }{
		{sso.SetupHint, "sso.role[1].admin.groups", `["GROUP"]`},
		{nodesettings.DNSHint("*.example.com"), "acme.dns[1].command.zones", `["example.com"]`},
		{nodesettings.CommandHint("maintenance"), "maintenance.command", `["/PATH/OF/PROGRAM"]`},
		{nodesettings.CommandHint(`derive "vm"`), "derive.vm", "{}"},
		{setting.InBlock("volumes", "allow", []string{`/a ⏎ "${b}`}), "volumes.allow", `["/a ⏎ \"${b}"]`},
	} {
		_, lines, _ := strings.Cut(setting.Unfold(c.hint), setting.Advice)
		config, err := Parse(map[string][]byte{"a.hcl": []byte(lines)})
		if err != nil {
			t.Errorf("%s: %v", lines, err)
		} else if got := config.Settings().Show(nil); got[c.path] != c.want {
			t.Errorf("%s sets %v", lines, got)
		}
	}
}

func TestBadPinsHaveTheirLine(t *testing.T) {
	good := fmt.Sprintf("driver \"traffic\" \"lb\" { sha256 = [\"SHA256:%064X\"] }\n", 10)
	for second, want := range map[string]string{
		good:                                   "already pinned at a.hcl:1",
		`driver "traffic" "b" { sha256 = [] }`: "at least one",
		`driver "traffic" "b" { sha256 = ["../x"] }`: "not a SHA-256",
		strings.Replace(good, "traffic", "disk", 1):  "not a kind",
		strings.Replace(good, "lb", "../lb", 1):      "../lb",
	} {
		_, err := Parse(map[string][]byte{"a.hcl": []byte(good + second)})
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "a.hcl:2") || !strings.Contains(got, want) {
			t.Errorf("%s: %v", second, err)
		}
	}
}

func TestSettingsSurviveValuesThatOnlyADriverRefuses(t *testing.T) {
	config, err := Parse(map[string][]byte{"a.hcl": []byte("compute \"a\" \"b\" {\nx = y\nz = [null, f()]\nn = null\n}")})
	if err != nil {
		t.Fatal(err)
	}
	if got := config.Settings().Show(nil); got["compute.a.b.x"] != nodesettings.Masked {
		t.Errorf("the settings are %v", got)
	}
}
