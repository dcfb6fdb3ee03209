package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// releasedDir contains data of earlier versions. A JSON file beside each describes its content. There is also a
// program that uses the public packages.
const releasedDir = "testdata/released"

// recordedDataDir matches the data directory that a release had when it was recorded.
var recordedDataDir = regexp.MustCompile(`/tmp/tmp\.\w+/data\b`)

// fixture is a data directory or a set of snapshots, as described in its JSON file.
type fixture struct {
	name string

	Origin  string
	Records uint64
	Root    core.Hash

	Services    []map[string]any // fields of core.Service
	Rollouts    []string
	Configs     []string
	Tokens      []string
	Checkpoints []string
	Schedules   []string

	// Manifest is there of a snapshot of whose release there are answers.
	Manifest struct{ Head core.TreeHead }
}

func fixtures(t *testing.T) []fixture {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(releasedDir, "*.json"))
	harness.FailOn(t, err)
	if len(paths) == 0 {
		t.Fatalf("%s has no fixtures", releasedDir)
	}
	var all []fixture
	for _, path := range paths {
		f := fixture{name: strings.TrimSuffix(filepath.Base(path), ".json")}
		data, err := os.ReadFile(path)
		harness.FailOn(t, err)
		if err := json.Unmarshal(data, &f); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		all = append(all, f)
	}
	return all
}

// TestDataOfEarlierVersions opens data directories and snapshots of all earlier versions with the current binaries, and
// compares their contents. The routes have fixed ports, so each daemon runs in its own network.
func TestDataOfEarlierVersions(t *testing.T) {
	t.Parallel()
	need.Root(t)
	all := fixtures(t)
	hosts, err := lab.New(t.Context(), len(all))
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := hosts.Close(); err != nil {
			t.Error(err)
		}
	})
	for i, f := range all {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			harness.Execute(t, "tar", "-xzf", filepath.Join(releasedDir, f.name+".tar.gz"), "-C", dir)
			alone := func(command []string) []string { return hosts.Wrap(i+1, command) }
			snapshots, err := filepath.Glob(filepath.Join(dir, "*.instar"))
			harness.FailOn(t, err)
			for _, snapshot := range snapshots {
				f.open(t, dir, alone, func(dataDir string) { f.restore(t, snapshot, dataDir) })
			}
			if len(snapshots) == 0 {
				f.open(t, dir, alone, func(dataDir string) { harness.Execute(t, "cp", "-a", filepath.Join(dir, "data"), dataDir) })
			}
		})
	}
}

// restore verifies a snapshot, and restores it into a data directory.
func (f *fixture) restore(t *testing.T, snapshot, dataDir string) {
	t.Helper()
	var report core.SnapshotReport
	out := harness.Execute(t, filepath.Join(harness.Built.Bin, "instar"), "snapshot", "verify", snapshot, "-o", "json")
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if want := f.head(); report.Manifest.Head != want {
		t.Errorf("%s has %+v, want %+v", filepath.Base(snapshot), report.Manifest.Head, want)
	}
	harness.Execute(t, filepath.Join(harness.Built.Bin, "instard"), "restore", "-data-dir", dataDir, snapshot)
}

func (f *fixture) head() core.TreeHead {
	if f.Manifest.Head.Size > 0 {
		return f.Manifest.Head
	}
	return core.TreeHead{Origin: f.Origin, Size: f.Records, Root: f.Root}
}

// open runs a daemon with the data directory that prepare creates, compares the content, and stops it.
func (f *fixture) open(t *testing.T, dir string, alone func([]string) []string, prepare func(dataDir string)) {
	t.Helper()
	started := time.Now()
	c := harness.StartCluster(t, node.Options{Args: []string{"-node", "n1"}, Wrap: alone}, prepare)
	answers, err := filepath.Glob(filepath.Join(dir, "answers", "*.json"))
	harness.FailOn(t, err)
	for _, path := range answers {
		question := strings.TrimSuffix(filepath.Base(path), ".json")
		then, err := os.ReadFile(path)
		harness.FailOn(t, err)
		then = recordedDataDir.ReplaceAllLiteral(then, []byte(c.Node.DataDir()))
		now := c.Must(append(strings.Fields(question), "-o", "json")...)
		if question == "task history" { // in one hour of each night, the schedule of the fixture starts a run
			now = runsBefore(t, now, started)
		}
		if strings.HasPrefix(question, "policy show") {
			then = withoutExpiredRefusals(t, then)
		}
		if missing := lacks(decoded(t, now), decoded(t, string(then))); missing != "" {
			t.Errorf("instar %s answered something else then: %s", question, missing)
		}
	}
	if len(answers) == 0 {
		f.compare(c)
	}
	if key := filepath.Join(dir, "recovery.key"); harness.Exists(key) {
		c.Must("secret", "recover", filepath.Join(dir, "fixture.instar"), "-recovery-key", key)
	}
	f.verifyLog(c)
	if err := c.Node.Stop(t.Context()); err != nil {
		t.Error(err)
	}
}

// withoutExpiredRefusals removes the refusals from a policy in JSON once they are a week old. Then only the log has
// them.
func withoutExpiredRefusals(t *testing.T, policy []byte) []byte {
	t.Helper()
	var view struct{ Refusals []struct{ At time.Time } }
	harness.FailOn(t, json.Unmarshal(policy, &view))
	if len(view.Refusals) == 0 || time.Since(view.Refusals[0].At) < 7*24*time.Hour {
		return policy
	}

	var fields map[string]json.RawMessage
	harness.FailOn(t, json.Unmarshal(policy, &fields))
	delete(fields, "refusals")
	rest, err := json.Marshal(fields)
	harness.FailOn(t, err)
	return rest
}

// runsBefore removes the later runs from a list in JSON.
func runsBefore(t *testing.T, list string, limit time.Time) string {
	t.Helper()
	var runs []json.RawMessage
	harness.FailOn(t, json.Unmarshal([]byte(list), &runs))
	earlier, err := json.Marshal(slices.DeleteFunc(runs, func(text json.RawMessage) bool {
		var run struct{ Created time.Time }
		harness.FailOn(t, json.Unmarshal(text, &run))
		return run.Created.After(limit)
	}))
	harness.FailOn(t, err)
	return string(earlier)
}

// compare checks everything that the fixture describes.
func (f *fixture) compare(c *harness.Cluster) {
	c.Helper()
	api, ctx := c.Node.API, c.Context()
	list := client.List{Limit: 1000}

	services, err := api.Services(ctx, list)
	harness.FailOn(c.T, err)
	var found []map[string]any
	for i := range services.Items {
		found = append(found, fieldsOf(c.T, services.Items[i].Service, f.Services[0]))
	}
	same(c.T, "services", printed(found), printed(f.Services))

	rollouts, err := api.Rollouts(ctx, list)
	harness.FailOn(c.T, err)
	var ends []string
	for i := range rollouts.Items {
		r := &rollouts.Items[i].Rollout
		ends = append(ends, fmt.Sprintf("%s %s %s", r.ID(), r.Kind, r.Phase))
	}
	same(c.T, "rollouts", ends, f.Rollouts)
	for _, id := range f.Configs {
		config, err := api.Config(ctx, id)
		if got := core.ConfigID(config.Name, core.DigestBytes(config.Data)); err != nil || got != id {
			c.Errorf("config %s is %s, %v", id, got, err)
		}
	}

	tokens, err := api.Tokens(ctx, list)
	harness.FailOn(c.T, err)
	var holders []string
	for _, token := range tokens.Items {
		rights := append([]string{string(token.Role)}, token.Services...)
		holders = append(holders,
			fmt.Sprintf("%s (%s)", strings.TrimPrefix(token.Principal, "token:"), strings.Join(rights, ", ")))
	}
	valid := slices.DeleteFunc(slices.Clone(f.Tokens), func(token string) bool {
		return strings.HasSuffix(token, "(revoked)")
	})
	same(c.T, "tokens", holders, valid)

	checkpoints, err := api.Checkpoints(ctx, list)
	harness.FailOn(c.T, err)
	var points []string
	for _, p := range checkpoints.Items {
		points = append(points, p.Name)
	}
	same(c.T, "checkpoints", points, f.Checkpoints)

	schedules, err := api.Schedules(ctx, list)
	harness.FailOn(c.T, err)
	var plans []string
	for i := range schedules.Items {
		plans = append(plans, schedules.Items[i].Name)
	}
	same(c.T, "schedules", plans, f.Schedules)
}

// verifyLog verifies every record. The log of a data directory must contain the described root. The log of a restored
// snapshot starts again, with the described head in its first record.
func (f *fixture) verifyLog(c *harness.Cluster) {
	c.Helper()
	export, err := c.Node.API.Export(c.Context())
	harness.FailOn(c.T, err)
	defer func() { _ = export.Close() }()
	trust := audit.Trust{Heads: []core.TreeHead{f.head()}}
	recovery, restored := c.Recovery()
	if restored {
		trust = audit.Trust{}
		if recovery.Restored == nil || recovery.Restored.Previous != f.head() {
			c.Errorf("the log continues after %+v, want %+v", recovery.Restored, f.head())
		}
	}
	report, err := audit.VerifyExport(export, trust)
	if err != nil || report.Failure != nil || report.Records < f.Records && !restored {
		c.Errorf("the log does not verify: %+v, %v", report, err)
	}
}

// TestProgramOfEarlierVersions compiles a program for the public packages of an earlier version, and a driver for its
// sdk, and runs them.
func TestProgramOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	module := t.TempDir()
	harness.FailOn(t, os.CopyFS(module, os.DirFS(filepath.Join(releasedDir, "program"))))
	// includes newer versions of the requirements
	sums, err := os.ReadFile(filepath.Join(harness.Built.Repository, "go.sum"))
	harness.FailOn(t, err)
	file, err := os.OpenFile(filepath.Join(module, "go.sum"), os.O_APPEND|os.O_WRONLY, 0)
	harness.FailOn(t, err)
	if _, err := file.Write(sums); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, file.Close())
	compile := func(args ...string) {
		t.Helper()
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Env = module, append(os.Environ(), "GOWORK=off", "GOFLAGS="+os.Getenv("GOFLAGS")+" -mod=mod",
			"CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	compile("mod", "edit", "-replace", "github.com/instarhq/instar="+harness.Built.Repository,
		"-replace", "github.com/instarhq/instar/sdk="+filepath.Join(harness.Built.Repository, "sdk"))
	// These flags are those of a release, so the packages are in the build cache.
	compile("build", "-trimpath", "-ldflags=-s -w", "-o", filepath.Join(module, "bin")+"/", "./...")

	c := harness.NewCluster(t)
	apply := exec.Command(filepath.Join(module, "bin", "compat"), filepath.Join(module, "set.hcl"), "-apply")
	apply.Env = c.Node.Environment()
	out, err := apply.CombinedOutput()
	for _, want := range []string{"service compat × 0: process /bin/sleep", "applied at ", "compat: revision "} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("the program does not print %q: %v\n%s", want, err, out)
		}
	}
	said := c.Must("driver", "verify", filepath.Join(module, "bin", "instar-metrics-fixed"), "-query", "any",
		"-empty-query", "nothing")
	if !strings.Contains(said, `VERIFIED metrics driver "fixed" 0.1.0: `) || !strings.Contains(said, " 0 failed,") {
		t.Errorf("the driver is not verified:\n%s", said)
	}
}

func decoded(t *testing.T, text string) (value any) {
	t.Helper()
	harness.FailOn(t, json.Unmarshal([]byte(text), &value))
	return value
}

// lacks says which value of then is not in now; empty if all are. now may have more fields.
func lacks(now, then any) string {
	switch then := then.(type) {
	case map[string]any:
		fields, _ := now.(map[string]any)
		for name, value := range then {
			if missing := lacks(fields[name], value); missing != "" {
				return "." + name + missing
			}
		}
	case []any:
		items, _ := now.([]any)
		if len(items) != len(then) {
			return fmt.Sprintf(": %d items, now %d", len(then), len(items))
		}
		for i := range then {
			if missing := lacks(items[i], then[i]); missing != "" {
				return fmt.Sprintf("[%d]%s", i, missing)
			}
		}
	default:
		if now != then {
			return fmt.Sprintf(": %v, now %v", then, now)
		}
	}
	return ""
}

// fieldsOf returns the fields of an object's JSON that also exist in like.
func fieldsOf(t *testing.T, object any, like map[string]any) map[string]any {
	t.Helper()
	data, err := json.Marshal(object)
	harness.FailOn(t, err)
	all := map[string]any{}
	harness.FailOn(t, json.Unmarshal(data, &all))
	some := map[string]any{}
	for name := range like {
		some[name] = all[name]
	}
	return some
}

// printed converts maps to text with sorted keys.
func printed(maps []map[string]any) []string {
	var out []string
	for _, m := range maps {
		out = append(out, fmt.Sprint(m))
	}
	return out
}

// same compares two lists in any order. If want is nil, it matches everything.
func same(t *testing.T, what string, got, want []string) {
	t.Helper()
	if want == nil {
		return
	}
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("%s are\n%s\nwant\n%s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
