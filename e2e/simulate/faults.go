package simulate

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

var nodeNames = []string{"n1", "n2", "n3"}

// index returns the index of a node; in a smaller cluster, of another one.
func (w *world) index(name string) int {
	return max(0, slices.Index(nodeNames, name)) % len(w.nodes)
}

// sound returns a node, or the next one without a fault if there is one.
func (w *world) sound(from int) int {
	for i := range w.nodes {
		if at := (from + i) % len(w.nodes); w.faults[at] == "" {
			return at
		}
	}
	return from % len(w.nodes)
}

// strike causes a fault on a node that has none.
func (w *world) strike(name, fault string, cause func(i int) error) error {
	i := w.index(name)
	if w.faults[i] != "" {
		return nil
	}
	w.faults[i] = fault
	return cause(i)
}

func (w *world) kill(_ context.Context, name string) error {
	return w.strike(name, "kill", func(i int) error { return w.nodes[i].Kill() })
}

func (w *world) pause(_ context.Context, name string) error {
	return w.strike(name, "pause", func(i int) error { return w.nodes[i].Pause() })
}

func (w *world) isolate(ctx context.Context, name string) error {
	return w.strike(name, "isolate", func(i int) error { return w.lab.Isolate(ctx, i+1) })
}

func (w *world) vanish(ctx context.Context, name string) error {
	return w.strike(name, "vanish", func(i int) error { return w.powerOff(ctx, i) })
}

func (w *world) powerOff(ctx context.Context, i int) (err error) {
	if w.nodes[i].Running() {
		err = w.nodes[i].Kill()
	}

	// A process may start another one just before it is killed.
	for left := []int{0}; err == nil && len(left) > 0; {
		if err := w.lab.Vanish(ctx, i+1); err != nil {
			return err
		}
		left, err = w.lab.Processes(ctx, i+1)
	}
	return err
}

func (w *world) killDrivers(ctx context.Context, name string) error {
	files, err := filepath.Glob(filepath.Join(w.nodes[w.index(name)].DataDir(), "drivers/targets/*/process.json"))
	for _, file := range files {
		var record struct{ Current struct{ PID int } }
		if durable.ReadJSON(file, &record) == nil {
			err = errors.Join(err, w.killProcess(ctx, record.Current.PID))
		}
	}
	return err
}

func (w *world) killInstance(ctx context.Context, service string) error {
	a, _ := w.ask(ctx, w.sound(0), service, "", briefly) // without an answer there is no process
	return w.killProcess(ctx, a.Process)
}

// killProcess kills a process if it is still on one of the nodes.
func (w *world) killProcess(ctx context.Context, id int) error {
	for i := range w.nodes {
		ids, err := w.lab.Processes(ctx, i+1)
		if err != nil {
			return err
		}
		if slices.Contains(ids, id) {
			_ = syscall.Kill(id, syscall.SIGKILL) // it may have ended
		}
	}
	return nil
}

// heal ends all faults but the loss of a node, and waits until the nodes are ready.
func (w *world) heal(ctx context.Context, _ string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := errors.Join(w.repairParts(ctx), w.lab.Heal(ctx), w.healStorage()); err != nil {
		return err
	}
	var err error
	for i, fault := range w.faults {
		if fault == "pause" {
			err = errors.Join(err, w.nodes[i].Continue())
		} else if fault != "isolate" && fault != halfBroken && fault != lost {
			err = errors.Join(err, w.nodes[i].StartAgain(ctx))
		}
	}
	maps.DeleteFunc(w.faults, func(_ int, fault string) bool { return fault != lost })
	for i, n := range w.nodes {
		if w.faults[i] != lost {
			err = errors.Join(err, n.AwaitReady(ctx))
		}
	}
	if err != nil {
		return violated("daemon", "a node does not come back: %s", strings.TrimSpace(err.Error()))
	}
	return nil
}

// sleep is the time between two commands of a person. No check depends on it.
func (*world) sleep(ctx context.Context, text string) error {
	duration, err := time.ParseDuration(text)
	return errors.Join(err, retry.Pause(ctx, duration))
}
