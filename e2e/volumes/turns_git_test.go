package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const ensembleSource = `source "git" "infra" {
  url         = %q
  ca          = %q
  credentials = "git-token"
  services    = ["db", "sql", "other"]
  prune       = true
  interval    = "1h"
}`

func TestTurnsOfCommits(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir, server := buildMember(t), gittest.New(t)
	harness.FailOn(t, os.Chmod(filepath.Dir(dir), 0o755)) // a source deploys only what everybody may read
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Voters, o.NodeConfig, o.Config = 1, nil, harness.ReplicatedNode
	})
	c := &turns{
		Replicated: &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: dir},
		runs:       fmt.Sprintf(memberProcess, filepath.Join(dir, "member")),
		probe:      memberProbe,
	}
	const other = `service "other" {
  compute "process" { command = ["sleep", "infinity"] }
  rollout { bake = "0s" }
}
`
	push := func(version string, edits ...string) {
		text := c.text(version, append(edits, "size = 3", "size = 3\nallow_together = true")...)
		server.Push("Release "+version, gittest.Files{"all.hcl": other + text})
	}
	sync := []string{"source", "sync", "infra", "-wait", "-timeout", "2m"}

	push("1")
	_, err := c.Nodes[0].API.SetSecret(ctx, client.Write{}, "git-token", core.NewSecretValue{Value: []byte(gittest.Token)})
	harness.FailOn(t, err)
	c.Must("source", "apply", "-yes", c.File(fmt.Sprintf(ensembleSource, server.URL, server.CA)))
	c.await("ready", 3)
	c.settle()

	c.step("a release", func(t *testing.T) {
		push("2")
		c.Must(sync...)
		c.judgeRound()
		if status := c.Must("status"); strings.Contains(status, "differs") {
			t.Error(status)
		}
	})
	c.step("a bad release, and its revert", func(t *testing.T) {
		push("crashes")
		c.fails("failed", sync...)
		c.settle()
		push("2")
		c.Must(sync...)
		c.await("ready", 1)
		if reached := slices.Compact(c.who("start", "")); len(reached) != 1 {
			t.Errorf("they have reached %v, want one member", reached)
		}
	})
	c.step("a new name would start without the data", func(*testing.T) {
		push("2", `"db"`, `"sql"`)
		c.fails("would start without the data of volume db-1/data", sync...)
		c.judge(0)
	})
	c.step("a removal keeps the data", func(*testing.T) {
		server.Push("Remove db", gittest.Files{"all.hcl": other})
		c.Must(sync...)
		c.await("stop", 3)
		c.until("the members are deleted", func() bool { return !strings.Contains(c.Must("service", "list"), "db") })
		for _, member := range []string{"db-1", "db-2", "db-3"} {
			c.home(member)
		}
	})
}
