package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const twoCardsConfig = `data_dir = "%s/n%d"
node { name = "n%[2]d" }
cluster { listen = "10.178.0.%[2]d:4748" }
api { listen = ":4747" }
compute "process" "local" {}
traffic "proxy" "local" {}
`

// countingService prints numbers and serves HTTP on the node that survives. It is healthy once a file exists.
const countingService = `service %q {
  artifact { source = %q }
  constraint {
    attribute = "node.name"
    value     = "n3"
  }
  compute "process" {
    command = ["sh", "-c", <<-EOT
      (i=0; while sleep 0.1; do i=$((i+1)); echo number $i; done) &
      until [ -e %s ]; do sleep 0.1; done
      exec ./hello 127.0.0.1:${port.http}
    EOT
    ]
  }
  port "http" {}
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}`

// office is a laptop and three voters. They have a network of their own, which the laptop does not reach.
type office struct {
	*testing.T
	*node.Cluster
	lab  *lab.Lab
	home string
}

func newOffice(t *testing.T) *office {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	o := &office{T: t, home: filepath.Join(dir, "home")}
	o.lab, err = lab.New(t.Context(), 3)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, errors.Join(o.lab.Close(), os.RemoveAll(dir))) })

	config := func(i int) string { return fmt.Sprintf(twoCardsConfig, dir, i) }
	private := func(i int) string { return fmt.Sprint("10.178.0.", i) }
	o.write("ssh", localSSH)
	o.write("systemctl", "#!/bin/sh\necho active\n")
	for i := 1; i <= 3; i++ {
		add := []string{"ip", "address", "add", private(i) + "/24", "dev", "eth0"}
		_, err := machine.Execute(t.Context(), o.lab.Wrap(i, add)...)
		harness.FailOn(t, err)
		o.write(o.lab.Address(i)+"/systemd/system/present", "")
		o.write(o.lab.Address(i)+"/instard.hcl", config(i))
	}

	o.Cluster, err = node.StartCluster(t.Context(), node.ClusterOptions{
		Bin: harness.Built.Bin, Dir: dir, Host: private, Wrap: o.lab.Wrap, Text: config,
	})
	t.Cleanup(func() {
		node.KeepLogs(t, o.Nodes...)
		harness.FailOn(t, o.Teardown(context.WithoutCancel(t.Context())))
	})
	harness.FailOn(t, err)
	return o
}

func (o *office) write(name, text string) {
	o.Helper()
	harness.FailOn(o.T, os.MkdirAll(filepath.Dir(filepath.Join(o.home, name)), 0o755))
	harness.FailOn(o.T, os.WriteFile(filepath.Join(o.home, name), []byte(text), 0o700))
}

func (o *office) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(o.home, name)) // it may not exist yet
	return string(data)
}

func (o *office) command(line string) *exec.Cmd {
	words := o.lab.WrapClient([]string{"sh", "-c", "exec env " + line})
	cmd := exec.CommandContext(o.Context(), words[0], words[1:]...)
	cmd.Dir = o.home
	cmd.Env = []string{"HOME=" + o.home, "PATH=" + o.home + ":" + harness.Built.Bin + ":" + os.Getenv("PATH")}
	return cmd
}

func (o *office) run(line string, code int, want string) string {
	o.Helper()
	cmd, began := o.command(line), time.Now()
	out, _ := cmd.CombinedOutput() // the code is compared
	found := regexp.MustCompile(want).Find(out)
	if cmd.ProcessState.ExitCode() != code || found == nil {
		o.Fatalf("%s: %s, want %d and %q:\n%s", line, cmd.ProcessState, code, want, out)
	}
	o.Logf("%s: %s", line, time.Since(began).Round(time.Millisecond))
	return string(found)
}

func (o *office) start(line string) *exec.Cmd {
	o.Helper()
	cmd := o.command(line + " 2>&1")
	harness.FailOn(o.T, cmd.Start())
	o.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	return cmd
}

// askForwarded sends a request through the forwarded port. It has no timeout: the client must end a dead connection.
func (o *office) askForwarded() error {
	conn, err := o.lab.Dial(o.Context(), "tcp", "127.0.0.1:9000")
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
	if answer, _ := io.ReadAll(conn); !strings.Contains(string(answer), "200 OK") {
		return fmt.Errorf("the answer is %q; the client says: %s", answer, o.read("forward.out"))
	}
	return nil
}

// ageLogin makes the context one of an older version, and lets it learn the voters.
func (o *office) ageLogin() {
	file := ".config/instar/contexts/" + strings.TrimSpace(o.read(".config/instar/context")) + ".json"
	var old struct{ Address, CA, Token string }
	harness.FailOn(o.T, json.Unmarshal([]byte(o.read(file)), &old))
	o.write(file, fmt.Sprintf(`{"address": %q, "ca": %q, "token": %q}`, old.Address, old.CA, old.Token))
	o.write("token", old.Token)

	waittest.Until(o, "the login learns the voters", func() bool {
		o.run("instar service list", 0, "")
		return strings.Contains(o.read(file), o.lab.Address(2)) && strings.Contains(o.read(file), o.lab.Address(3))
	})
}

func TestLoginOutlivesItsNode(t *testing.T) {
	soak.Only(t)
	o := newOffice(t)
	n1, n2 := "https://"+o.lab.Address(1)+":4747", "https://"+o.lab.Address(2)+":4747"
	o.run("instar cluster up -network 10.178.0.0/24 ops@"+o.lab.Address(1), 0, "logged in to "+n1)
	o.ageLogin()

	o.write("counter.hcl", fmt.Sprintf(countingService, "counter", harness.Built.Hello, "/"))
	o.write("late.hcl", fmt.Sprintf(countingService, "late", harness.Built.Hello, filepath.Join(o.home, "go")))
	o.run("instar apply -yes counter.hcl", 0, "serves")
	o.start("instar logs -f -tail 5 counter >logs.out")
	o.start("instar port-forward counter 9000:http >forward.out")
	apply := o.start("instar apply -yes late.hcl >apply.out")
	waittest.For(t, "the port is forwarded", o.askForwarded)
	waittest.Until(t, "the rollout and the output have begun", func() bool {
		late, _ := o.Nodes[2].CLI(t.Context(), "logs", "late")
		return strings.Contains(late, "number") && strings.Contains(o.read("logs.out"), "number")
	})

	harness.FailOn(t, o.lab.Unplug(t.Context(), 1, true))
	lost := time.Now()
	harness.FailOn(t, o.lab.Vanish(t.Context(), 1))
	o.run("instar whoami", 0, "node +n[23]")
	waittest.For(t, "the port is forwarded again", o.askForwarded)
	t.Logf("the port is forwarded again after %s", time.Since(lost))
	o.write("go", "")
	if err := apply.Wait(); err != nil || !strings.Contains(o.read("apply.out"), "revision 1 serves") {
		t.Fatalf("apply: %v\n%s", err, o.read("apply.out"))
	}

	// The client has followed n2. If n3 is the follower, it learns of the last commit a moment later.
	waittest.Until(t, "n3 knows that the revision serves", func() bool {
		late, err := o.Nodes[2].API.Service(t.Context(), "late", 0)
		return err == nil && late.Service.Active == 1
	})
	o.wantUnbrokenOutput()

	o.run("instar status", 0, "late")
	o.run("instar -address "+n2+" whoami", 0, "node +n2")
	o.run("instar cluster leave", 5, "this request is for one node")
	o.run("HOME=/nonexistent instar -address "+n2+" status", 4, "instar login "+n2)
	digest := o.run("instar whoami", 0, `sha256:\w+`)
	o.run(fmt.Sprintf("HOME=/nonexistent INSTAR_TOKEN_FILE=token INSTAR_CA_DIGEST=%s %s=%s,%s instar whoami",
		digest, client.EnvAddress, n1, n2), 0, "node +n2")
	o.applyTerraform(n1+","+n2, digest)

	o.run("instar cluster remove -wait n1", 0, "n1 is removed")
	waittest.Until(t, "the login forgets the node", func() bool {
		o.run("instar whoami", 0, "node +n[23]")
		return o.run("instar context show", 0, `voter +n\d`) == "voter     n2"
	})

	o.run("instar cluster certificate renew -ca -wait", 0, "the CA is replaced")
	if o.run("instar whoami", 0, `sha256:\w+`) == digest {
		t.Error("the cluster has its old CA")
	}
	harness.FailOn(t, o.Nodes[1].Pause())
	defer func() { harness.FailOn(t, o.Nodes[1].Continue()) }()
	o.run("instar whoami", 0, "node +n3")
}

const secretByTerraform = `terraform {
  required_providers {
    instar = { source = "instarhq/instar" }
  }
}
provider "instar" {
  address   = %q
  ca_digest = %q
}
resource "instar_secret" "it" {
  name     = "from-terraform"
  value    = "sesame"
  version  = 1
  services = ["late"]
}
`

// applyTerraform changes the cluster through the provider, which has no login.
func (o *office) applyTerraform(addresses, digest string) {
	o.write("main.tf", fmt.Sprintf(secretByTerraform, addresses, digest))
	override := fmt.Sprintf(`dev_overrides { "instarhq/instar" = %q }`, harness.Built.Bin)
	o.write("rc", "provider_installation {\n"+override+"\n}\n")
	tofu := "INSTAR_TOKEN_FILE=token TF_CLI_CONFIG_FILE=rc " + harness.DevelopmentTool(o.T, "tofu")

	o.run(tofu+" apply -auto-approve", 0, "1 added")
	o.run(tofu+" plan", 0, "No changes")
	o.run("instar secret list", 0, "from-terraform")
}

// wantUnbrokenOutput wants that logs -f still prints, and has printed each number once.
func (o *office) wantUnbrokenOutput() {
	before := len(o.read("logs.out"))
	waittest.Until(o, "the output goes on", func() bool { return len(o.read("logs.out")) > before+100 })

	numbers := regexp.MustCompile(`number (\d+)\n`).FindAllStringSubmatch(o.read("logs.out"), -1)
	first, _ := strconv.Atoi(numbers[0][1])
	for i, number := range numbers {
		if number[1] != strconv.Itoa(first+i) {
			o.Fatalf("line %d has the number %s:\n%s", i, number[1], o.read("logs.out"))
		}
	}
}
