package harness

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Seq returns the latest sequence number.
func (c *Cluster) Seq() uint64 {
	c.Helper()
	health, err := c.Node.API.Health(c.Context())
	FailOn(c.T, err)
	return health.Seq
}

// Start runs the client in the background. Its result does not matter, because the test kills the daemon.
func (c *Cluster) Start(args ...string) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(c.Context(), Patience)
		defer cancel()
		_, _ = c.Node.CLI(ctx, args...)
	}()
	return done
}

// Crash starts a change, kills the daemon when the log has an event, and starts it again. It returns when the client
// has exited.
func (c *Cluster) Crash(what string, at func(core.Event) bool, args ...string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), Patience)
	defer cancel()
	after := c.Seq()
	done := c.Start(args...)
	killed := false
	for event, err := range c.Node.API.Watch(ctx, client.Watch{After: after}) {
		if err != nil {
			c.Fatalf("%s was not seen: %v", what, err)
		}
		if event.Kind != "" && at(event) {
			FailOn(c.T, c.Node.Kill())
			killed = true
			break
		}
	}
	if !killed {
		c.Fatalf("%s was not seen", what)
	}
	FailOn(c.T, c.Node.Start(c.Context()))
	<-done
}

// Moment is the time at which a process is killed.
type Moment struct {
	What string
	At   func(core.Event) bool
}

// Enters matches the event that a rollout enters a phase.
func Enters(phase core.RolloutPhase) func(core.Event) bool {
	return func(e core.Event) bool {
		var r core.Rollout
		return e.Kind == core.KindRollout && !e.Delete && json.Unmarshal(e.Object, &r) == nil && r.Phase == phase
	}
}

// InstanceIs matches the event that an instance is in a phase.
func InstanceIs(phase core.InstancePhase) func(core.Event) bool {
	return func(e core.Event) bool {
		var s core.InstanceStatus
		return e.Kind == core.KindInstanceStatus && !e.Delete && json.Unmarshal(e.Object, &s) == nil && s.Phase == phase
	}
}

// Desired matches the event that the desired state of an instance changes.
func Desired(d core.Desired) func(core.Event) bool {
	return func(e core.Event) bool {
		var i core.Instance
		return e.Kind == core.KindInstance && !e.Delete && json.Unmarshal(e.Object, &i) == nil && i.Desired == d
	}
}

// Settles waits until the latest rollout is over and exactly the desired instances run, each started once.
func (c *Cluster) Settles(what string, want int) {
	c.Helper()
	c.Await("settled after the kill at "+what, func() bool {
		return c.Rollout().Phase.Over() && len(c.Instances()) == want && len(c.Serving()) == want &&
			len(c.Births.Alive()) == want
	})
	serving := c.Serving()
	for id := range c.Births.Alive() {
		if _, ok := serving[id]; !ok {
			c.Errorf("killed at %s: %s lives and is not known to the store", what, id)
		}
	}
	for id, n := range c.Births.Counts() {
		if n != 1 {
			c.Errorf("killed at %s: %s was made %d times", what, id, n)
		}
	}
}

// Restart restarts instard with the current configuration.
func (c *Cluster) Restart() {
	c.Helper()
	FailOn(c.T, c.Node.Kill())
	FailOn(c.T, c.Node.Start(c.Context()))
}

// Event waits for an event in the log.
func (c *Cluster) Event(after uint64, what string, at func(core.Event) bool) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), Patience)
	defer cancel()
	for event, err := range c.Node.API.Watch(ctx, client.Watch{After: after}) {
		if err != nil {
			c.Fatalf("%s was not seen: %v", what, err)
		}
		if event.Kind != "" && at(event) {
			return
		}
	}
	c.Fatalf("%s was not seen", what)
}

// ShutdownOf returns the command `instard shutdown` for a node.
func ShutdownOf(ctx context.Context, n *node.Node, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, n.Binary("instard"),
		append([]string{"shutdown", "-data-dir", n.DataDir()}, args...)...)
}

// ShutDown runs `instard shutdown`, and returns its output.
func ShutDown(t *testing.T, n *node.Node, args ...string) string {
	out, err := ShutdownOf(t.Context(), n, args...).CombinedOutput()
	if err != nil {
		t.Errorf("instard shutdown: %v", err)
	}
	t.Logf("instard shutdown of %s:\n%s", filepath.Base(n.DataDir()), out)
	return string(out)
}
