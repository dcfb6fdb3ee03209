package routes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/soak"
)

const directHello = `service "hello" {
  instances = "every_node"
  artifact { source = %q }
  compute "process" { command = ["./hello", "0.0.0.0:6400"] }
  port "http" {
    number = 6400
    direct = true
  }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}`

func TestReloadOfTheFirewallOpensNoPort(t *testing.T) {
	soak.Only(t)
	m := harness.NewMachines(t)
	file := filepath.Join(m.Dir, "hello.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, directHello, harness.Built.Hello), 0o600))
	m.Must(0, "apply", "-yes", file)

	reload := func() {
		const rules = "flush ruleset; add table inet filter; add chain inet filter in { type filter hook input priority 0; }"
		_, err := machine.Execute(m.Ctx, m.Lab.Wrap(3, []string{"nft", rules})...)
		harness.FailOn(t, err)
	}
	connects := func(from int) bool {
		conn, err := m.Lab.DialFrom(m.Ctx, from, "tcp", m.Lab.Address(3)+":6400")
		return err == nil && conn.Close() == nil
	}
	isReported := func() bool { return strings.Contains(m.Must(0, "status", "-o", "json"), `"unguarded"`) }

	var tries, admitted atomic.Int64
	var outsider sync.WaitGroup
	ctx, stop := context.WithCancel(m.Ctx)
	defer stop()
	outsider.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			if connects(lab.Clients) {
				admitted.Add(1)
			}
			tries.Add(1)
		}
	})

	for range 100 {
		reload()
		before := tries.Load()
		m.Await("the outsider tries", func() bool { return tries.Load() > before+3 })
		if !connects(1) {
			t.Fatal("a member is refused")
		}
	}

	// instard stops before it has noticed the last reload.
	reload()
	harness.FailOn(t, m.Nodes[2].Stop(m.Ctx))
	harness.FailOn(t, m.Nodes[2].Start(m.Ctx))
	stop()
	outsider.Wait()
	t.Logf("the outsider has got %d connections in %d tries", admitted.Load(), tries.Load())
	if admitted.Load() > 0 || isReported() {
		t.Fatalf("there was a gap:\n%s", m.Must(0, "status"))
	}

	harness.FailOn(t, m.Nodes[2].Kill())
	reload()
	m.Await("the port is open without instard", func() bool { return connects(lab.Clients) })
	harness.FailOn(t, m.Nodes[2].Start(m.Ctx))
	m.Await("the port is closed", func() bool { return !connects(lab.Clients) })
	m.Await("the gap is reported", isReported)
}
