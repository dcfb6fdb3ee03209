package drivers

import (
	"bufio"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// sharedBackend is the backend of a shared target. It and all nodes run in one namespace without a way out.
type sharedBackend struct {
	*lab.Lab
	bin      string
	host     int    // of standalone nodes; 0: that of the backend
	id       string // of the compute target
	targets  string // blocks of a node's configuration
	workload string // blocks of a service
	route    string // attributes of a route; empty: the instances do not answer
	// address returns where customers reach the route, and list the instances by the backend's own account.
	address func() string
	list    func() ([]string, error)
}

const sharedHealth = `
  port "http" { number = 8001 }
  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    timeout     = "20s"
    healthy_for = "400ms"
    failures    = 20
  }`

func newSharedBackend(t *testing.T, driver string) *sharedBackend {
	need.Root(t)
	hosts, err := lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	return &sharedBackend{
		Lab: hosts, bin: harness.Built.Bin, id: "compute/" + driver + "/main", route: `listen = "127.0.0.1:8080"`,
		address: func() string { return "127.0.0.1:8080" },
	}
}

func (b *sharedBackend) command(words ...string) *exec.Cmd {
	words = b.Wrap(max(b.host, 1), words)
	return exec.Command(words[0], words[1:]...)
}

func (b *sharedBackend) client() *http.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return b.DialFrom(ctx, 1, network, address)
	}
	return &http.Client{Timeout: harness.Patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func newEC2Backend(t *testing.T) *sharedBackend {
	b := newSharedBackend(t, "ec2")
	var err error
	b.bin, err = ec2Programs()
	harness.FailOn(t, err)
	return b
}

// startStandIn returns the stand-in for EC2, and its URL.
func startStandIn(t *testing.T) (b *sharedBackend, endpoint string) {
	b = newEC2Backend(t)
	cmd := b.command(filepath.Join(b.bin, "standin"), t.TempDir())
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	harness.FailOn(t, errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { harness.FailOn(t, errors.Join(in.Close(), cmd.Wait())) })
	line, err := bufio.NewReader(out).ReadString('\n')
	harness.FailOn(t, err)

	endpoint = strings.TrimSpace(line)
	b.useEC2(endpoint, "image:amazon/al2023-*")
	b.workload += sharedHealth
	return b, endpoint
}

const motoEndpoint = "http://127.0.0.1:5005"

// startMoto starts another implementation of EC2's API. It boots nothing.
func startMoto(t *testing.T) *sharedBackend {
	const endpoint = motoEndpoint
	b := newEC2Backend(t)
	python := filepath.Join(filepath.Dir(harness.DevelopmentTool(t, "moto_server")), "python")
	cmd := b.command("env", "AWS_EC2_METADATA_DISABLED=true", python, "-m", "moto.server", "-H", "127.0.0.1", "-p", "5005")
	harness.FailOn(t, cmd.Start())
	t.Cleanup(func() {
		harness.FailOn(t, cmd.Process.Kill())
		_ = cmd.Wait() // it reports the kill
	})

	var images struct {
		IDs []string `xml:"imagesSet>item>imageId"`
	}
	waittest.For(t, "moto answers", func() error {
		return b.callEC2(endpoint, url.Values{
			"Action": {"DescribeImages"}, "Filter.1.Name": {"name"}, "Filter.1.Value.1": {"al2023-ami-2*x86_64"},
		}, &images)
	})
	if len(images.IDs) == 0 {
		t.Fatal("moto has no image")
	}
	b.useEC2(endpoint, images.IDs[0])
	b.route = ""
	return b
}

func (b *sharedBackend) useEC2(endpoint, image string) {
	b.targets = fmt.Sprintf("compute \"ec2\" \"main\" {\n%s\n}\n", (&ec2Cloud{url: endpoint}).target())
	b.workload = fmt.Sprintf(`artifact { source = %q }
  compute "ec2" {
    instance_types = ["t3.micro"]
    command        = ["sh", "-c", "exec %s/shop -listen $MACHINE_ADDRESS:8001"]
  }`, image, harness.Built.Shop)
	b.list = func() ([]string, error) { return b.listEC2(endpoint) }
}

func (b *sharedBackend) callEC2(endpoint string, form url.Values, answer any) error {
	form.Set("Version", "2016-11-15")
	req, err := http.NewRequest(http.MethodPost, endpoint+"/", strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Authorization", // moto reads the region and the service from it
		"AWS4-HMAC-SHA256 Credential=test/20260101/eu-central-1/ec2/aws4_request, SignedHeaders=host, Signature=0")

	resp, err := b.client().Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return xml.NewDecoder(resp.Body).Decode(answer)
}

func (b *sharedBackend) listEC2(endpoint string) (ids []string, _ error) {
	form := url.Values{"Action": {"DescribeInstances"}}
	for {
		var page struct {
			Next     string `xml:"nextToken"`
			Machines []struct {
				State  string   `xml:"instanceState>name"`
				Keys   []string `xml:"tagSet>item>key"`
				Values []string `xml:"tagSet>item>value"`
			} `xml:"reservationSet>item>instancesSet>item"`
		}
		if err := b.callEC2(endpoint, form, &page); err != nil {
			return nil, err
		}

		for _, m := range page.Machines {
			if at := slices.Index(m.Keys, "instar:instance"); at >= 0 && m.State != "terminated" {
				ids = append(ids, m.Values[at])
			}
		}
		if page.Next == "" {
			return ids, nil
		}
		form.Set("NextToken", page.Next)
	}
}

// startOpenTofu returns a backend whose instances are processes. All nodes share its states, or none.
func startOpenTofu(t *testing.T, sharesStates bool) *sharedBackend {
	b, module := newSharedBackend(t, "terraform"), t.TempDir()
	// Another node destroys an instance, and lacks the files in its folder.
	pid := t.TempDir() + "/${self.id}"
	text := strings.NewReplacer(`var.instar.files["etc/shop.json"]`, `"{}"`, "> pid", "> "+pid, "cat pid", "cat "+pid).
		Replace(terraformShopModule)
	harness.FailOn(t, os.WriteFile(filepath.Join(module, "main.tf"), []byte(text), 0o600))
	births := harness.NewFileRegister(t, filepath.Join(t.TempDir(), "births"))

	states := ""
	if sharesStates {
		states = fmt.Sprintf(`backend = { type = "local", path = "%s/default", workspace_dir = %[1]q }`, t.TempDir())
	}
	b.targets = fmt.Sprintf("compute \"terraform\" \"main\" {\nmodules = [%q]\nbinary = %q\n%s\n}\n",
		module, harness.DevelopmentTool(t, "tofu"), states)
	b.workload = fmt.Sprintf(`artifact { source = %q }
  compute "terraform" { inputs = { programs = %q, births = %q } }`, module, harness.Built.Shop, births.URL)
	b.workload += sharedHealth
	b.list = func() ([]string, error) { return slices.Collect(maps.Keys(births.Alive())), nil }
	return b
}

func startKubelet(t *testing.T) *sharedBackend { return kubernetesStart(t).newBackend(t) }

func (k *kubernetesHost) newBackend(t *testing.T) *sharedBackend {
	k.run(t, "plugins/kubernetes/testdata/push", "shop:1", harness.Built.Shop, `["/shop"]`)
	return &sharedBackend{
		Lab: k.Lab, bin: k.bin, id: "compute/kubernetes/main",
		targets: fmt.Sprintf(`compute "kubernetes" "main" { kubeconfig = %q }
traffic "kubernetes" "service" { kubeconfig = %[1]q }
`, filepath.Join(k.dir, "instar")),
		workload: `artifact { source = "127.0.0.1:5000/shop:1" }
  compute "kubernetes" {
    command = ["-listen", ":8001"]
    user    = 1000
  }` + sharedHealth,
		route:   "driver = \"kubernetes\"\nlisten = \"web.instar.svc:80\"",
		address: func() string { return k.serviceAddress(t, "web") },
		list: func() ([]string, error) {
			out, err := k.command("kubectl", "get", "pods", "-o", "jsonpath={.items[*].metadata.name}").Output()
			return strings.Fields(string(out)), err
		},
	}
}

// tearDown kills the daemon of a node, and runs `instard teardown` in the namespace.
func (b *sharedBackend) tearDown(t *testing.T, n *node.Node, flags ...string) {
	t.Helper()
	if n.Running() {
		harness.FailOn(t, n.Kill())
	}
	words := append([]string{n.Binary("instard"), "teardown", "-yes", "-data-dir", n.DataDir()}, flags...)
	if out, err := b.command(words...).CombinedOutput(); err != nil {
		t.Errorf("teardown: %v\n%s", err, out)
	}
}
