package cluster

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// streamService has a TCP route, so each request needs a new stream between the relays, and no proxy repeats it.
const streamService = `service "hello" {
  count = 3
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" {}
  rollout { bake = "0s" }
  route "web" {
    listen   = ":8080"
    protocol = "tcp"
  }
}`

func TestWrongAddressOfANodeCostsNoRequest(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	c := &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: t.TempDir()}
	c.Must("apply", "-yes", c.File(fmt.Sprintf(streamService, harness.Built.Hello+"/hello")))

	wrong, config := m.Nodes[1], m.Nodes[1].DataDir()+".hcl"
	before, err := os.ReadFile(config)
	harness.FailOn(t, err)
	browser := &http.Client{Transport: &http.Transport{DialContext: m.Dial, DisableKeepAlives: true}}

	unused := m.Hosts.Address(77)
	for _, mistake := range []struct{ setting, node, shows string }{
		{`advertise = "` + unused + `:4748"`, "n2", unused + ":4749"},
		{`relay = "127.0.0.1:4749"`, "n1", "connection refused"},
	} {
		text := strings.Replace(string(before), "cluster {", "cluster {\n"+mistake.setting, 1)
		harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
		harness.FailOn(t, wrong.Restart(ctx))
		c.Says(mistake.shows, "node", "show", mistake.node, "-o", "json")

		for range 300 {
			if _, err := harness.AskMarket(browser, "http://"+m.Addresses()[0], nil); err != nil {
				t.Fatalf("with %s: %v", mistake.setting, err)
			}
		}
	}
}
