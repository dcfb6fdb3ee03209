package terraform_test

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/terraform"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/verify"
)

// TestConformance runs the suite against the driver's program and a real OpenTofu.
func TestConformance(t *testing.T) {
	soak.Only(t)
	conforms(t, nil)
}

// TestConformanceInShort runs the checks that have found faults in this driver.
func TestConformanceInShort(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	conforms(t, regexp.MustCompile(`^(create/(same-id-once|failed-leaves-nothing)|artifact/import-wrong)$`))
}

func conforms(t *testing.T, only *regexp.Regexp) {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "instar-compute-terraform")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", binary,
		"../../../cmd/instar-compute-terraform")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as in a release
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	target, err := json.Marshal(map[string]any{"modules": []string{testdata(t)}, "binary": tofu(t)})
	if err != nil {
		t.Fatal(err)
	}
	report, err := verify.Run(t.Context(), binary, verify.Options{
		Target: target, Artifact: filepath.Join(testdata(t), "module"), Missing: filepath.Join(testdata(t), "nothing"),
		Exits: json.RawMessage(`{"inputs": {"fail": true}}`), Fails: json.RawMessage(`{"inputs": {"fail": {}}}`),
		Ports: []string{"http"}, Mounts: true, Only: only, Rounds: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	var table bytes.Buffer
	if err := report.Table(&table); err != nil {
		t.Fatal(err)
	}
	t.Log(table.String())
	if !report.OK() {
		t.Error("the driver does not keep its contract")
	}
}

// TestStatesAreEncrypted checks that what a provider makes up is in no file that is readable without the key.
func TestStatesAreEncrypted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := open(t, dir, nil)
	create(t, d, "secret", "w-1")
	value := regexp.MustCompile(`password-[0-9a-f]{8}`)
	sealed := 0
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if value.Match(data) {
			t.Errorf("%s has the value", path)
		}
		if bytes.HasPrefix(data, []byte("age-encryption.org")) {
			sealed++
		}
		return err
	})
	if err != nil || sealed != 1 {
		t.Errorf("%d encrypted states, %v", sealed, err)
	}
	if err := d.Destroy(t.Context(), "w-1", 0); err != nil { // needs the state again
		t.Error(err)
	}
}

// TestBackend checks that another node finds, reads and destroys an instance if the states are in a backend.
func TestBackend(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	shared := t.TempDir()
	backend := map[string]any{
		"backend": map[string]string{"type": "local", "path": filepath.Join(shared, "default"), "workspace_dir": shared},
	}
	first, second := open(t, t.TempDir(), backend), open(t, t.TempDir(), backend)
	made := create(t, first, "module", "w-1", sdk.Port{Name: "http", Number: 8080})
	if made.Addresses["http"] != "127.0.0.1:8080" {
		t.Errorf("addresses %v", made.Addresses)
	}
	if got := list(t, second); len(got) != 1 || !reflect.DeepEqual(got[0], made) {
		t.Errorf("the second node has %+v, want %+v; %+v", got, made, got[0].Exit)
	}
	third := open(t, t.TempDir(), backend)
	if err := third.Destroy(t.Context(), "w-1", 0); err != nil { // it has not asked for the instance before
		t.Fatal(err)
	}
	for _, d := range []*terraform.Driver{first, second} {
		if got := list(t, d); len(got) != 0 {
			t.Errorf("another node still has %+v", got)
		}
	}
	if left, err := filepath.Glob(filepath.Join(shared, "instar-*")); err != nil || len(left) > 0 {
		t.Errorf("the backend still has %v, %v", left, err)
	}
}

// TestBackendIsAdded creates an instance, and then gives the target a backend. The instance stays, and its resources
// are destroyed with the state that is on the node.
func TestBackendIsAdded(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	dir, shared := t.TempDir(), t.TempDir()
	d := open(t, dir, nil)
	create(t, d, "module", "w-1")
	text, err := os.ReadFile(filepath.Join(dir, "instances", "w-1", "work", "pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	configure(t, d, dir, map[string]any{
		"backend": map[string]string{"type": "local", "path": filepath.Join(shared, "default"), "workspace_dir": shared},
	})
	if got := list(t, d); len(got) != 1 || got[0].State != sdk.StateRunning {
		t.Fatalf("the target has %+v", got)
	}
	if err := d.Destroy(t.Context(), "w-1", 0); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the end of the program", func() bool { return syscall.Kill(pid, 0) != nil })
}

func list(t *testing.T, d *terraform.Driver) []sdk.Instance {
	t.Helper()
	all, err := d.List(t.Context(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestOnlyAllowedModules checks that a module elsewhere does not run, also if a link leads there.
func TestOnlyAllowedModules(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	for _, name := range []string{"allowed/good", "other"} {
		if err := os.MkdirAll(filepath.Join(top, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for link, to := range map[string]string{"allowed/link": "../other", "allowed/good/main.tf": "../../other/main.tf"} {
		if err := os.Symlink(to, filepath.Join(top, link)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(top, "other/main.tf"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := open(t, t.TempDir(), map[string]any{"modules": []string{top + "/allowed", "git::https://git.example/infra"}})
	for _, source := range []string{
		top + "/other", top + "/allowed/../other", top + "/allowed/link", top + "/allowed/good", top + "/allowedtoo",
		top + "/nothing",
		"git::https://git.example/infrastructure", "git::https://git.example/infra/../other",
		"git::https://git.example/infra/%2e%2e/other",
		"git::https://other.example/infra", "hashicorp/consul/aws", "",
	} {
		_, err := d.Resolve(t.Context(), sdk.Artifact{Source: source})
		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || !strings.Contains(err.Error(), "not among the modules") {
			t.Errorf("%q: %v", source, err)
		}
	}
}

// TestDocumentedAttributes checks that the driver's page has every attribute.
func TestDocumentedAttributes(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/drivers/terraform.md")
	if err != nil {
		t.Fatal(err)
	}
	about, err := terraform.New().Describe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range append(about.Target, about.Workload...) {
		if !bytes.Contains(page, []byte("`"+a.Name+"`")) {
			t.Errorf("the page does not have the attribute %s", a.Name)
		}
	}
}

// TestKilledWithALock kills terraform while it applies a module whose state is in S3. The lock stays there, and must
// not keep the instance from being destroyed.
func TestKilledWithALock(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	store := s3mem.New()
	if err := store.CreateBucket("states"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(store).Server())
	t.Cleanup(server.Close)
	dir := t.TempDir()
	d := open(t, dir, s3Backend(server.URL))
	created := make(chan sdk.Instance, 1)
	go func() {
		i, err := d.Create(t.Context(), spec(t, d, "slow", "w-1"))
		if err != nil {
			t.Errorf("Create: %v", err)
		}
		created <- i
	}()
	folder := filepath.Join(dir, "instances/w-1")
	waittest.Until(t, "terraform to create something", func() bool {
		_, err := os.Stat(filepath.Join(folder, "work/created"))
		return err == nil
	})
	text, err := os.ReadFile(filepath.Join(folder, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		t.Fatal(err)
	}
	if i := <-created; i.State != sdk.StateExited || !strings.Contains(i.Exit.Message, "interrupted") {
		t.Errorf("%+v", i)
	}
	if keys := objects(t, store); !slices.ContainsFunc(keys, func(key string) bool {
		return strings.HasSuffix(key, ".tflock")
	}) {
		t.Errorf("there is no lock, so this test has tested nothing: %q", keys)
	}
	must(t, os.WriteFile(filepath.Join(folder, "checked"), nil, 0o600))
	if err := d.Destroy(t.Context(), "w-1", 0); err != nil {
		t.Fatal(err)
	}
	if keys := objects(t, store); slices.ContainsFunc(keys, func(key string) bool {
		return strings.HasSuffix(key, "/instar")
	}) {
		t.Errorf("the backend still has %q", keys)
	}
}

func objects(t *testing.T, store gofakes3.Backend) (keys []string) {
	t.Helper()
	list, err := store.ListBucket("states", nil, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range list.Contents {
		keys = append(keys, object.Key)
	}
	return keys
}
