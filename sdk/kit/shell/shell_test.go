package shell_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/shell"
)

// driver is a compute driver. It gets all other methods from the shell.
type driver struct{ shell.Compute[*target] }

func (d *driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{Name: "example", Version: "0.1.0", Kind: sdk.KindCompute, Scope: sdk.ScopeNode}, nil
}

func (d *driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	return d.Bind(ctx, req, 1, func(s *shell.Session[*target]) (*target, error) {
		if req.Node == "" {
			return nil, errors.New("no node")
		}
		return &target{Session: s, node: req.Node}, nil
	})
}

type target struct {
	shell.Target // a real target has all methods itself
	*shell.Session[*target]
	node     string
	released bool
}

func (t *target) Inspect(_ context.Context, id string) (sdk.Instance, error) {
	return sdk.Instance{}, sdk.NotFound("no instance %s on %s", id, t.node)
}

func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return t.Probes.Probe(ctx, 0, func(context.Context) sdk.Health { return sdk.Health{Reason: t.Current().node} }, report)
}

func (t *target) ExportArtifact(_ context.Context, digest string, w io.Writer) error {
	_, err := io.WriteString(w, digest)
	return err
}

func (t *target) ImportArtifact(context.Context, string, io.Reader) error { return nil }

func (t *target) Release(context.Context) error {
	t.released = true
	return nil
}

var _ sdk.Compute = (*driver)(nil)

func Example() {
	ctx := context.Background()
	dir, _ := os.MkdirTemp("", "state")
	defer func() { _ = os.RemoveAll(dir) }()

	var d driver
	fmt.Println(d.Fetch(ctx, sdk.Artifact{}, nil))
	fmt.Println(d.Configure(ctx, sdk.ConfigureRequest{StateDir: dir, Node: "n1"}))
	_, err := d.Inspect(ctx, "web-1")
	fmt.Println(err)
	fmt.Println(d.CheckWorkload(ctx, sdk.InstanceSpec{}))
	fmt.Println(d.Close(ctx))
	// Output:
	// the driver is not configured yet
	// <nil>
	// no instance web-1 on n1
	// this driver does not implement sdk.WorkloadChecker
	// <nil>
}

func open(t *testing.T, req sdk.ConfigureRequest) *driver {
	t.Helper()
	d := &driver{}
	if err := d.Configure(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close(context.Background()) })
	return d
}

func TestRefusedConfigurationKeepsTheTarget(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := open(t, sdk.ConfigureRequest{StateDir: dir, Node: "n1", Generation: 2})
	for want, req := range map[string]sdk.ConfigureRequest{
		"another target needs another process": {StateDir: t.TempDir(), Node: "n2", Generation: 2},
		"older than the known generation":      {StateDir: dir, Node: "n2", Generation: 1},
		"no node":                              {StateDir: dir, Generation: 2},
	} {
		if err := d.Configure(t.Context(), req); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Configure: %v, want %q", err, want)
		}
		if _, err := d.Inspect(t.Context(), "a"); err == nil || err.Error() != "no instance a on n1" {
			t.Errorf("after %q: %v", want, err)
		}
	}
}

func TestFailedConfigureUnlocks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if new(driver).Configure(t.Context(), sdk.ConfigureRequest{StateDir: dir}) == nil {
		t.Fatal("Configure has succeeded")
	}
	open(t, sdk.ConfigureRequest{StateDir: dir, Node: "n1"})
}

// An endless call follows the configuration, and ends at Close.
func TestLifeOfACall(t *testing.T) {
	t.Parallel()
	req := sdk.ConfigureRequest{StateDir: t.TempDir(), Node: "n1"}
	d := open(t, req)
	reports, ended := make(chan string, 2), make(chan error, 1)
	go func() {
		ended <- d.Probe(t.Context(), func(h sdk.Health) error {
			reports <- h.Reason
			return nil
		})
	}()
	first := <-reports
	req.Node = "n2"
	if err := d.Configure(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	if second := <-reports; first != "n1" || second != "n2" {
		t.Errorf("the reports are from %s and %s", first, second)
	}
	s, err := d.Session()
	if err = errors.Join(err, d.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; sdk.CodeOf(err) != sdk.CodeUnavailable || !s.Current().released {
		t.Errorf("Probe has ended with %v; released: %t", err, s.Current().released)
	}
	if _, err := d.Inspect(t.Context(), "a"); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("Inspect after Close: %v", err)
	}
	open(t, req)
}

func TestContentOfAKeeper(t *testing.T) {
	t.Parallel()
	var content strings.Builder
	err := open(t, sdk.ConfigureRequest{StateDir: t.TempDir(), Node: "n1"}).ReadContent(t.Context(), "digest", &content)
	if err != nil || content.String() != "digest" {
		t.Errorf("ReadContent: %q, %v", &content, err)
	}
}
