package cluster

import (
	"fmt"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// A worker that was paused while credentials were issued accepts them at once. The request competes with the records
// that the worker has missed, so there are several rounds.
func TestNewCredentialsOnNodeThatIsBehind(t *testing.T) {
	soak.Only(t)
	const rounds, missedRecords = 10, 8
	port, err := node.FreePort()
	harness.FailOn(t, err)
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Voters, o.Workers, o.Host, o.API = 1, 1, nil, port })
	leader, worker, dir := m.Nodes[0], m.Nodes[1], t.TempDir()
	resume := func() {
		if err := worker.Continue(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(resume)
	read := func(path ...string) string {
		data, err := os.ReadFile(filepath.Join(path...))
		harness.FailOn(t, err)
		return string(data)
	}
	issue := func(args ...string) string {
		out, err := leader.CLI(ctx, append([]string{"token", "create", "-role", "viewer", "-q"}, args...)...)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return strings.TrimSpace(out)
	}

	for _, kind := range []string{"token", "cert"} {
		for round := range rounds {
			name := fmt.Sprint(kind, round)
			harness.FailOn(t, worker.Pause())
			for i := range missedRecords {
				issue(fmt.Sprint(name, "-", i))
			}
			options := client.Options{
				Address: fmt.Sprint("https://127.0.0.2:", port), CA: read(leader.DataDir(), "identity", "ca.crt"),
			}
			if kind == "token" {
				options.Token = issue(name)
			} else {
				issue("-certificate", "-out", dir, name)
				options.Certificate, options.Key = read(dir, name+".crt"), read(dir, name+".key")
			}
			api, err := client.Open(options)
			harness.FailOn(t, err)
			who, err := api.Whoami(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeStart: resume}))
			if want := kind + ":" + name; err != nil || who.Principal != want {
				t.Errorf("the caller is %q (%v), want %s", who.Principal, err, want)
			}
		}
	}
}
