package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/internal/trial"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/setting"
)

func TestAStrandedServiceIsRefusedAtItsLine(t *testing.T) {
	const machine = "volumes { allow = [\"/srv\"] }\ncompute \"process\" \"local\" { allowed_users = [\"root\"] }"
	const directory = "volumes {}\ncompute \"process\" \"local\" {\nport_range = \"1-9\"\nallowed_users = []\n}"
	path := t.TempDir()
	if err := os.WriteFile(filepath.Join(path, "all.hcl"), []byte(directory), 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := settings.Open(path)
	if err != nil {
		t.Fatal(err)
	}

	r := &configurer{dir: dir, mask: settings.Mask{{
		Kind: core.DriverCompute, Name: "process", Target: []core.Attribute{{Name: "allowed_users"}, {Name: "port_range"}},
	}}}
	n := &nodeChange{}
	n.Current, _ = settings.Parse("n1", []byte(machine))
	wanted, _ := dir.For(n.Node)
	n.want(wanted)

	for want, problem := range map[string]trial.Problem{
		"all.hcl:4: compute.process.local.allowed_users: no root; first": {
			Setting: "compute.process.local", Message: "no root; an administrator can " + setting.Allow("allowed_users", "root"),
		},
		"all.hcl:1: volumes.allow: no /srv; first": {Setting: "volumes", Message: "no /srv"},
	} {
		if err := r.refuseStranded(n, problem); !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nlacks %q", err, want)
		}
	}
}

// Without a list of machines, -undo fails while a member is dead.
func TestTheHintToUndoListsOnlyMachinesThatAnswer(t *testing.T) {
	hint := undoHint([]string{"ops@n1", "ops@n2"}, []string{"ops@n3"})
	if !strings.Contains(hint, "configure -undo ops@n1 ops@n2\n") || !strings.HasSuffix(hint, "configure -undo ops@n3") {
		t.Error(hint)
	}
	if hint := undoHint(nil, nil); strings.Contains(hint, "-undo") {
		t.Errorf("with nothing to take back: %s", hint)
	}
}
