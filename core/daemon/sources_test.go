package daemon_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
)

// declared is a service that prints its artifact, and continues to run.
func declared(name, source string) core.Set {
	return core.Set{Services: []core.Declared{{Name: name, Count: 1, Spec: core.Spec{
		Artifact: core.Artifact{Source: source},
		Compute: core.Compute{Driver: "process", Config: json.RawMessage(
			`{"command":["/bin/sh","-c","cat * 2>/dev/null; exec sleep 600"]}`)},
	}}}}
}

// token returns a client with a new token of a role.
func (n *secureNode) token(name string, role core.AccessRole, services ...string) *client.Client {
	n.Helper()
	made, err := n.local.CreateToken(n.Context(), client.Write{}, client.NewToken{
		Name: name, Role: role, Services: services,
	})
	if err != nil {
		n.Fatal(err)
	}
	return n.open(made.Text)
}

// With a token, clients can deploy only files that every user of the machine can read. An administrator at the socket
// can deploy more, but never the node's keys.
func TestWhatMayBeDeployed(t *testing.T) {
	d := newDir(t)
	top := filepath.Dir(d.path)
	for path, mode := range map[string]os.FileMode{"srv/app": 0o644, "home/app": 0o644, "env/app": 0o600} {
		if err := os.MkdirAll(filepath.Join(top, filepath.Dir(path)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(top, path), []byte("content of "+path+"\n"), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Join(top, "home"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(d.path, "identity"), filepath.Join(top, "srv-keys")); err != nil {
		t.Fatal(err)
	}
	n := newSecureNodeIn(d, daemon.DevTargets())
	n.until("a driver is up", func() error { return driverUp(n) })
	deployer := n.token("ci", core.AccessDeployer, "shop")
	for source, allowed := range map[string][2]bool{ // with the token; at the socket
		"srv": {true, true}, "home": {false, true}, "env": {false, true}, "home/app": {false, true},
		"home/none":  {false, false},
		"d/identity": {false, false}, "d": {false, false}, "srv-keys": {false, false},
		"srv/../d/identity": {false, false}, "": {false, false},
	} {
		for i, c := range []*client.Client{deployer, n.local} {
			_, err := c.Plan(t.Context(), declared("shop", top+"/"+source))
			if (err == nil) != allowed[i] {
				t.Errorf("%q, at the socket %v: %v; allowed is %v", source, i == 1, err, allowed[i])
			}
			if err != nil && i == 0 && strings.Contains(err.Error(), "does not exist") {
				t.Errorf("%q: a token reveals whether a file exists: %v", source, err)
			}
		}
	}
	if _, err := deployer.Apply(t.Context(), client.Write{}, declared("shop", filepath.Join(d.path, "identity")),
		nil); core.CodeOf(err) != core.CodeInvalid {
		t.Fatalf("the keys are deployed: %v", err)
	}
	if _, err := n.local.Apply(t.Context(), client.Write{}, declared("shop", filepath.Join(top, "home")),
		nil); err != nil {
		t.Fatal(err)
	}
	first := n.output("shop", "content of home/app")
	// A deployed artifact can be used again by every client that may replace instances.
	if _, err := deployer.ReplaceInstance(t.Context(), client.Write{}, first); err != nil {
		t.Fatal(err)
	}
	n.until("another instance runs", func() error {
		if now := n.output("shop", "content of home/app"); now == first {
			return fmt.Errorf("it is still %s", first)
		}
		return nil
	})
}

func driverUp(n *secureNode) error {
	page, err := n.local.Nodes(n.Context(), client.List{})
	if err != nil {
		return err
	}
	for _, node := range page.Items {
		for _, t := range node.Targets {
			if t.Kind == core.DriverCompute && t.Healthy {
				return nil
			}
		}
	}
	return fmt.Errorf("no healthy driver: %+v", page.Items)
}

// output waits until the newest running instance of a service has written a text, and returns its id.
func (n *secureNode) output(service, text string) (id string) {
	n.Helper()
	n.until("an instance writes "+text, func() error {
		page, err := n.local.Instances(n.Context(), client.List{Service: service})
		if err != nil {
			return err
		}
		for _, i := range page.Items {
			if i.Status == nil || i.Status.Phase != core.InstanceRunning || i.Instance.Desired != core.DesiredRun {
				continue
			}
			for line, err := range n.local.Logs(n.Context(), i.Instance.ID, false, 0) {
				if err != nil {
					return err
				}
				if line.Text == text {
					id = i.Instance.ID
					return nil
				}
			}
		}
		return fmt.Errorf("none of %d instances has", len(page.Items))
	})
	return id
}
