package drivers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// pieceMark is in each word of a password, and in nothing else: ids, digests and base64 have only ASCII.
const pieceMark = "ж"

// drawPassword returns a password whose first two words have a separator between them. No program can read a host or
// a port from it.
func drawPassword(r *rand.Rand, separator string) string {
	const punctuation = " !&()*+,-./;<>^_|~"
	word := func() string { return fmt.Sprintf("%s%c%d", pieceMark, 'a'+r.IntN(26), r.IntN(1000)) }

	password := word() + separator + word()
	for range r.IntN(3) {
		password += string(punctuation[r.IntN(len(punctuation))]) + word()
	}
	return password
}

// carelessModule prints a password as a script does that forgets the quotes, and fails.
const carelessModule = `
resource "terraform_data" "login" {
  provisioner "local-exec" { command = "set -f; printf 'unknown argument %s\\n' $PASSWORD; exit 1" }
}
`

// carelessHelper is a credential helper that does the same.
const carelessHelper = "#!/bin/sh\nset -f; printf 'unknown argument %s; ' $PASSWORD; exit 1\n"

func TestNoPieceOfACredentialLeavesItsNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tofu, closed := harness.DevelopmentTool(t, "tofu"), need.ClosedPort(t)

	// The name of this test in a path would look like a token.
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		harness.FailOn(t, os.MkdirAll(filepath.Dir(path), 0o700))
		harness.FailOn(t, os.WriteFile(path, []byte(text), 0o700))
		return path
	}
	module := filepath.Dir(write("module/main.tf", carelessModule))
	helpers := filepath.Dir(write("bin/docker-credential-careless", carelessHelper))
	registries := write("registries.json", `{"credsStore":"careless"}`)

	engine, err := dockertest.StartSparing(context.Background(), "--iptables=false")
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })

	r := rand.New(rand.NewPCG(1, 2))
	host, port, _ := strings.Cut(closed, ":")
	terraform := func(name, attribute string) string {
		return fmt.Sprintf("compute \"terraform\" %q {\nbinary = %q\nmodules = [%q]\n%s\n}\n", name, tofu, module, attribute)
	}
	backend := func(name, connection string) string {
		return terraform(name, fmt.Sprintf(`backend = { type = "pg", conn_str = %q }`, connection))
	}
	config := write("instard.hcl",
		backend("url", "postgres://tf:"+drawPassword(r, "/")+"@"+closed+"/states")+
			backend("pairs", fmt.Sprintf("host=%s port=%s password=%s dbname=tfdb", host, port, drawPassword(r, " ")))+
			terraform("local", fmt.Sprintf("env = { PASSWORD = %q }", drawPassword(r, " ")))+
			fmt.Sprintf("compute \"docker\" \"local\" {\nendpoint = %q\nregistry_config = %q\n"+
				"registry_environment = { PASSWORD = %q }\n}\n", engine.Endpoint, registries, drawPassword(r, " ")))
	c := startWithBrokenBackends(t, dir, config, helpers)

	c.Await("both backends have refused their connection strings", func() bool {
		nodes, err := c.Node.API.Nodes(c.Context(), client.List{})
		isRefused := func(t core.Target) bool { return strings.Contains(t.Reason, "the backend of the states") }
		return err == nil && len(nodes.Items) == 1 &&
			len(slices.DeleteFunc(nodes.Items[0].Targets, func(t core.Target) bool { return !isRefused(t) })) == 2
	})

	declare := func(driver, source string) string {
		return harness.Declare(t, fmt.Sprintf("service %q {\nartifact { source = %q }\ncompute %q { target = \"local\" }\n}",
			driver, source, driver))
	}
	c.Must("apply", "-yes", "-detach", declare("terraform", module))
	c.AwaitOutput("unknown argument", "events")

	var outputs strings.Builder
	outputs.WriteString(c.MustFail("apply", "-yes", declare("docker", closed+"/web:1")))
	c.MustContain(outputs.String(), "docker-credential-careless get")

	for _, command := range []string{
		"status", "events", "node show n1", "node show n1 -settings", "driver list", "audit list", "logs terraform",
	} {
		_, out := c.Instar(strings.Fields(command + " -o json")...)
		outputs.WriteString(out)
	}
	out := filepath.Dir(write("out/commands", outputs.String()))
	c.Must("audit", "export", out+"/export")
	c.Must("debug", "-o", out+"/debug.tar.gz")

	found := harness.ScriptIn(t, out, fmt.Sprintf(`tar -xmzf debug.tar.gz && rm debug.tar.gz */heap.pprof
		grep -rq 'the backend of the states' */logs/instard.log
		grep -raoE '.{0,60}(%s[a-z][0-9]|\\u0436|%%D0%%B6).{0,20}' . || true`, pieceMark))
	if strings.TrimSpace(found) != "" {
		t.Errorf("pieces of passwords have left the configuration:\n%s", found)
	}
}

// startWithBrokenBackends starts a node that finds programs in the folder bin. Its teardown must fail on the backends,
// without a piece of their passwords.
func startWithBrokenBackends(t *testing.T, dir, config, bin string) *harness.Cluster {
	t.Helper()
	n, err := node.New(node.Options{
		Bin: harness.Built.Bin, DataDir: filepath.Join(dir, "d"), Config: config,
		Wrap: func(command []string) []string {
			return append([]string{"env", "PATH=" + bin + ":" + os.Getenv("PATH")}, command...)
		},
	})
	harness.FailOn(t, err)

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
		defer cancel()
		said := fmt.Sprint(n.Teardown(ctx))
		if !strings.Contains(said, "the backend of the states") || strings.Contains(said, pieceMark) {
			t.Errorf("the teardown says: %s", said)
		}
		node.KeepLogs(t, n)
	})
	harness.FailOn(t, n.Start(t.Context()))
	return &harness.Cluster{T: t, Node: n, Dir: dir}
}
