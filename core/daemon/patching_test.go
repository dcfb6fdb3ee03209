package daemon_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/node/teardown"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/platform/scanner/scannertest"
	"github.com/instarhq/instar/e2e/soak"
)

// runsProcesses configures the nodes of a cluster that run instances and have a scanner.
func runsProcesses(t *testing.T, names ...string) []*member {
	t.Helper()
	var all []*member
	for i, name := range names {
		m := newMember(t, name)
		program := scanner.Path(scannerDir())
		m.change = func(c *daemon.Config) {
			c.PluginDirs, c.Scanner, c.Maintain.Root = []string{bin}, program, t.TempDir() // without data of the machine
			for _, target := range daemon.DevTargets() {
				if i == 0 || target.Kind == core.DriverCompute { // they share a machine, so only one of them can listen
					c.Targets = append(c.Targets, target)
				}
			}
		}
		t.Cleanup(func() {
			m.stop()
			if _, err := teardown.Run(context.Background(), m.path, hclog.NewNullLogger()); err != nil &&
				!errors.Is(err, os.ErrNotExist) {
				t.Errorf("teardown of %s: %v", name, err)
			}
		})
		m.run()
		all = append(all, m)
		if i == 0 {
			if _, err := m.api().ClusterInit(t.Context(), client.Write{}, "test"); err != nil {
				t.Fatal(err)
			}
			m.ready()
			continue
		}
		m.join(all[0].token(core.JoinTokenRequest{Role: core.RoleVoter, Node: name}))
	}
	awaitVoters(all[0], len(names))
	return all
}

// shop deploys a service whose artifact has one package.
func shop(d *dir, packages string) {
	d.Helper()
	folder := filepath.Join(d.TempDir(), "shop")
	program, err := os.ReadFile(filepath.Join(bin, "hello"))
	if err == nil {
		// others run it
		err = errors.Join(os.Mkdir(folder, 0o755), os.WriteFile(filepath.Join(folder, "hello"), program, 0o755),
			os.WriteFile(filepath.Join(folder, "packages"), []byte("\n"+packages), 0o644))
	}
	if err != nil {
		d.Fatal(err)
	}
	file := filepath.Join(d.TempDir(), "shop.hcl")
	declared := fmt.Sprintf(`
service "shop" {
  count = 2
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/"
    healthy_for = "20ms"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, folder)
	if err := os.WriteFile(file, []byte(declared), 0o600); err != nil {
		d.Fatal(err)
	}
	d.cli("apply", "-yes", file)
}

// assessments waits until the assessments of artifacts meet a condition.
func assessments(m *member, what string, wanted func(*core.Assessment) bool) core.Assessment {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.Context(), limit)
	defer cancel()
	for event, err := range m.api().Watch(ctx, client.Watch{FromStart: true, Kinds: []core.Kind{core.KindAssessment}}) {
		if err != nil {
			m.Fatalf("%s: %v", what, err)
		}
		var a core.Assessment
		if event.Kind != core.KindAssessment || event.Delete {
			continue
		}
		if err := json.Unmarshal(event.Object, &a); err != nil {
			m.Fatal(err)
		}
		if wanted(&a) {
			return a
		}
	}
	m.Fatalf("not within %s: %s", limit, what)
	return core.Assessment{}
}

// One node creates the SBOM of an artifact, every voter has it, and the leader, also a new one, compares it with new
// advisories.
func TestAdvisoriesAfterChangeOfLeader(t *testing.T) {
	soak.Slow(t)
	all := runsProcesses(t, "n1", "n2", "n3")
	shop(&dir{T: t, path: all[0].path}, "package openssl 3.0.1 deb\n")
	var sbom core.BillView
	all[0].await("there is a bill", func() bool {
		page, err := all[0].api().Bills(t.Context(), client.List{})
		// the others are of machines
		i := slices.IndexFunc(page.Items, func(b core.BillView) bool { return b.Driver == "process" })
		if err != nil || i < 0 {
			return false
		}
		sbom = page.Items[i]
		return sbom.Document != ""
	})
	if sbom.Packages != 1 || sbom.By != scannertest.Version || sbom.Origin != core.BillScanned || sbom.Node == "" ||
		strings.Join(sbom.Services, "") != "shop" {
		t.Errorf("the bill is %+v", sbom)
	}
	for _, m := range all {
		file := filepath.Join(m.path, "artifacts", "instar-documents", strings.TrimPrefix(string(sbom.Document), "sha256:"))
		m.await(m.name+" has the document of the bill", func() bool { _, err := os.Stat(file); return err == nil })
	}

	old, rest := leader(all)
	first := `{"id": "CVE-2026-1", "package": "openssl", "fixed": ["3.0.2"], "severity": "high", "modified": ` +
		`"2026-01-02T00:00:00Z"}` + "\n"
	source, err := rest[0].api().ImportAdvisories(t.Context(), client.Write{}, "osv", strings.NewReader(first))
	if err != nil || source.Records != 1 || source.Size != int64(len(first)) {
		t.Fatalf("imported %+v, %v", source, err)
	}
	found := assessments(rest[0], "the artifact has the vulnerability", func(a *core.Assessment) bool {
		return len(a.Vulnerabilities) == 1
	})

	old.stop()
	now, _ := leader(rest)
	second := first + `{"id": "CVE-2026-2", "package": "openssl", "fixed": ["3.0.2"], "severity": "critical", ` +
		`"modified": "2026-01-03T00:00:00Z"}`
	now.await("new advisories are imported", func() bool {
		_, err = now.api().ImportAdvisories(t.Context(), client.Write{}, "osv", strings.NewReader(second))
		return err == nil
	})
	both := assessments(now, "the artifact has both vulnerabilities", func(a *core.Assessment) bool {
		return len(a.Vulnerabilities) == 2
	})
	if v := both.Vulnerabilities; v[0].ID != "CVE-2026-2" || !v[1].Since.Equal(found.Vulnerabilities[0].Since) ||
		!v[0].Since.After(v[1].Since) {
		t.Errorf("%+v", v)
	}
}
