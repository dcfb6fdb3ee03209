package ec2_test

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"maps"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/ec2"
	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// TestMain hides the developer's own AWS account. The tests mostly wait, so more of them run at a time.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") && os.Unsetenv(name) != nil {
			log.Fatalf("cannot unset %s", name)
		}
	}
	if err := flag.Set("test.parallel", "4"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

// attributes is a block of HCL.
type attributes map[string]any

func (a attributes) with(more attributes) json.RawMessage {
	all := maps.Clone(a)
	maps.Copy(all, more)
	text, err := json.Marshal(all)
	if err != nil {
		panic(err)
	}
	return text
}

var micro = attributes{"instance_types": []string{"t3.micro"}}

// shell returns a workload that runs a script, which has no placeholders.
func shell(script string) attributes { return attributes{"command": []string{"sh", "-c", script}} }

func must(t sdktest.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// account is a stand-in with a configured driver.
type account struct {
	*testing.T
	*ec2test.Cloud
	driver  *ec2.Driver
	request sdk.ConfigureRequest
}

func newAccount(t *testing.T, target attributes) *account {
	t.Helper()
	t.Parallel()
	dir, err := os.MkdirTemp("", "instar-ec2-") //nolint:usetesting // other users cannot enter t.TempDir
	must(t, err)
	must(t, os.Chmod(dir, 0o711)) // commands may run as another user
	a := &account{T: t, Cloud: ec2test.New(dir)}
	server := httptest.NewServer(a.Cloud)
	t.Cleanup(func() { server.Close(); a.Close(); must(t, os.RemoveAll(dir)) })
	a.request = sdk.ConfigureRequest{
		Target: "aws", Node: "n1", Cluster: "c1", Generation: 2, StateDir: t.TempDir(), Config: attributes{
			"region": "eu-central-1", "endpoint": server.URL, "bucket": ec2test.Bucket, "poll_every": "100ms",
			"usage_every": "100ms", "visible_within": "3s",
			"env": map[string]string{
				"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true",
				"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
			},
		}.with(target),
	}
	a.driver = a.open(a.request)
	return a
}

func (a *account) unconfigured() *ec2.Driver {
	d := ec2.New()
	a.Cleanup(func() { must(a, d.Close(context.Background())) })
	return d
}

func (a *account) open(request sdk.ConfigureRequest) *ec2.Driver {
	d := a.unconfigured()
	must(a, d.Configure(a.Context(), request))
	return d
}

// restart replaces the driver by one with the same state directory.
func (a *account) restart() {
	must(a, a.driver.Close(a.Context()))
	a.driver = a.open(a.request)
}

// moveLease replaces the driver by that of another node.
func (a *account) moveLease() {
	a.request.StateDir = a.TempDir()
	a.restart()
}

func (a *account) resolve(source string) sdk.Artifact {
	a.Helper()
	pinned, err := a.driver.Resolve(a.Context(), sdk.Artifact{Source: source})
	must(a, err)
	return pinned
}

func (a *account) spec(id string, workload attributes) sdk.InstanceSpec {
	return sdk.InstanceSpec{
		ID: id, Cluster: "c1", Generation: 2, Service: "web", Revision: 1, RevisionDigest: "d",
		Artifact: a.resolve(ec2test.AMI),
		Config:   micro.with(workload), Ports: []sdk.Port{{Name: "http"}}, Grace: time.Second,
	}
}

// create creates an instance, and returns the newest machine.
func (a *account) create(spec sdk.InstanceSpec) ec2test.Machine {
	a.Helper()
	_, err := a.driver.Create(a.Context(), spec)
	must(a, err)
	all := a.Machines()
	return all[len(all)-1]
}

// refuse checks that Create fails.
func (a *account) refuse(spec sdk.InstanceSpec, code sdk.Code, text string) {
	a.Helper()
	_, err := a.driver.Create(a.Context(), spec)
	a.wantError(err, code, text)
}

func (a *account) wantError(err error, code sdk.Code, text string) {
	a.Helper()
	if sdk.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		a.Errorf("got %q: %v; want %q with %q", sdk.CodeOf(err), err, code, text)
	}
}

func (a *account) wantMachines(n int) {
	a.Helper()
	if got := len(a.Machines()); got != n {
		a.Fatalf("the cloud has %d machines, want %d", got, n)
	}
}

func (a *account) inspect(id string) sdk.Instance {
	a.Helper()
	i, err := a.driver.Inspect(a.Context(), id)
	must(a, err)
	return i
}

func (a *account) await(what string, condition func() bool) {
	a.Helper()
	waittest.Until(a, what, condition)
}

func (a *account) awaitLine(id, text string) {
	a.Helper()
	a.await("the line "+text, func() bool {
		var lines []string
		must(a, a.driver.Logs(a.Context(), id, sdk.LogOptions{}, func(l sdk.LogLine) error {
			lines = append(lines, l.Text)
			return nil
		}))
		return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) })
	})
}

func (a *account) awaitExit(id string) *sdk.Exit {
	a.Helper()
	a.await("the exit of "+id, func() bool { return a.inspect(id).State == sdk.StateExited })
	return a.inspect(id).Exit
}
