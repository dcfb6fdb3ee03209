package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// pair is a cluster of two machines. n1 leads, and has Docker with the image busybox.
type pair struct {
	*testing.T
	*node.Cluster
	lab     *lab.Lab
	dir     string
	busybox string
}

// newPair takes the targets of each node. ENGINE stands for the endpoint of Docker.
func newPair(t *testing.T, targets ...string) *pair {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	p := &pair{T: t, dir: dir}
	p.lab, err = lab.New(t.Context(), 2)
	harness.FailOn(t, err)
	first := machine.New(p.lab, 1)
	t.Cleanup(func() { harness.FailOn(t, errors.Join(first.Close(), p.lab.Close(), os.RemoveAll(dir))) })
	harness.FailOn(t, first.StartDocker(t.Context()))
	p.busybox, err = first.Engine.Busybox(t.Context(), "busybox:test", nil)
	harness.FailOn(t, err)

	p.Cluster, err = node.StartCluster(t.Context(), node.ClusterOptions{
		Bin: harness.Built.Bin, Dir: dir, Voters: 1, Workers: 1, Host: p.lab.Address, Port: 4748, Wrap: p.lab.Enter,
		NodeConfig: func(i int) string { return strings.ReplaceAll(targets[i-1], "ENGINE", first.Engine.Endpoint) },
		Member:     `node_grace = "10s"`,
	})
	t.Cleanup(func() {
		node.KeepLogs(t, p.Nodes...)
		harness.FailOn(t, p.Teardown(context.WithoutCancel(t.Context())))
	})
	harness.FailOn(t, err)
	return p
}

func (p *pair) must(args ...string) string {
	p.Helper()
	out, err := p.Nodes[0].CLI(p.Context(), args...)
	if err != nil {
		p.Fatalf("instar %s: %v\n%s", args, err, out)
	}
	return out
}

func (p *pair) apply(text string) {
	p.Helper()
	file := filepath.Join(p.dir, "services.hcl")
	harness.FailOn(p.T, os.WriteFile(file, []byte(strings.ReplaceAll(text, "BUSYBOX", p.busybox)), 0o600))
	p.must("apply", "-yes", file)
}

const openTargets = `compute "process" "local" {
  address = "10.177.0.1"
}
compute "docker" "local" {
  endpoint = "ENGINE"
  address = "10.177.0.1"
}
`

const tappedService = `service %[1]q {
  %[2]s
  grace = "1s"
  compute %[1]q { command = ["/bin/busybox", "httpd", "-f", "-p", port.http, "-h", "/bin"] }
  port "http" { %[3]s }
  route %[1]q { listen = "127.0.0.1:%[4]d" }
  health "tcp" { healthy_for = "1s" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
`

// The cable between the proxy's machine and the instances' says whether cluster check is right.
func TestCheckNamesWhatTheCableShows(t *testing.T) {
	soak.Only(t)
	p := newPair(t, openTargets, `traffic "proxy" "local" {}`)
	p.apply(fmt.Sprintf(tappedService, "process", "", "", 8001) +
		fmt.Sprintf(tappedService, "docker", `artifact { source = "BUSYBOX" }`, "number = 8000", 8002))
	hints := p.wantReadable(true, "process", "docker")

	file := p.Nodes[0].DataDir() + ".hcl"
	config, err := os.ReadFile(file)
	harness.FailOn(t, err)
	harness.FailOn(t, os.WriteFile(file, regexp.MustCompile(`(?m)^  address = .*$`).ReplaceAll(config, nil), 0o600))
	harness.FailOn(t, p.Nodes[0].Restart(t.Context()))
	p.wantReadable(true, "process", "docker") // instances keep their paths

	for _, hint := range hints {
		p.must(append(strings.Fields(hint), "-wait")...)
	}
	p.wantReadable(false, "process", "docker")
}

// wantReadable compares the cable and the check with what is expected, and returns the commands of the hints. The
// routes of the services have the ports from 8001 on.
func (p *pair) wantReadable(want bool, services ...string) (hints []string) {
	p.Helper()
	for i, service := range services {
		const secret = "card-number-4111"
		packets, err := p.lab.Capture(1, func() {
			waittest.For(p, service+" answers", func() error {
				url := fmt.Sprintf("http://127.0.0.1:%d/busybox?%s", 8001+i, secret)
				get := []string{"busybox", "wget", "-Y", "off", "--spider", url}
				_, err := machine.Execute(p.Context(), p.lab.Wrap(2, get)...)
				return err
			})
		})
		if err != nil || len(packets) == 0 || bytes.Contains(packets, []byte(secret)) != want {
			p.Fatalf("%s: the request must be readable: %t; %d bytes were captured; %v", service, want, len(packets), err)
		}

		waittest.For(p, "the check agrees", func() error {
			out, _ := p.Nodes[0].CLI(p.Context(), "cluster", "check") // one voter is a critical finding
			if strings.Contains(out, "does not encrypt the requests to service "+service) != want {
				return errors.New(out)
			}
			hints = regexp.MustCompile(`service restart \w+`).FindAllString(out, -1)
			return nil
		})
	}
	return hints
}
