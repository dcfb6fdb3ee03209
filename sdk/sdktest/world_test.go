package sdktest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
)

// world is a backend that runs instances. It keeps running when drivers are replaced, and can be slow or stopped.
type world struct {
	mu        sync.Mutex
	things    map[string]*thing // by name; a backend of this kind allows a name once
	artifacts map[string]string // what was fetched, by digest
	ports     int
	down      bool
	delay     time.Duration
	changed   chan struct{} // closed and replaced at every change
}

// thing is one instance of the backend.
type thing struct {
	name    string
	labels  sdk.Instance // what the driver wrote on it
	spec    sdk.InstanceSpec
	env     map[string]string
	started bool
	exit    *sdk.Exit
	out     []sdk.LogLine
	hand    int      // how often it was changed by hand
	spoken  bool     // a client is or was attached to it
	end     func()   // ends its real processes; may be nil
	program *program // nil: it has no real processes
}

func newWorld() *world {
	return &world{things: map[string]*thing{}, artifacts: map[string]string{}, changed: make(chan struct{}), ports: 20000}
}

// call simulates a call to the backend, which takes some time and may fail.
func (w *world) call(ctx context.Context) error {
	w.mu.Lock()
	delay := max(w.delay, time.Millisecond)
	w.mu.Unlock()
	if err := pause(ctx, delay); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		return sdk.Unavailable(time.Second, "the backend does not answer")
	}
	return nil
}

// tell notifies the watchers. w.mu must be held.
func (w *world) tell() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// next returns a channel that is closed at the next change.
func (w *world) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// find returns a copy of a thing.
func (w *world) find(name string) (thing, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, ok := w.things[name]
	if !ok {
		return thing{}, false
	}
	return *t, true
}

// update changes a thing, if it exists.
func (w *world) update(name string, change func(*thing)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t, ok := w.things[name]; ok {
		change(t)
		w.tell()
	}
}

// put creates a thing, which does not run yet.
func (w *world) put(t thing) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, there := w.things[t.name]; there {
		return sdk.Conflict("the name %s is taken", t.name)
	}
	t.labels.Addresses = map[string]string{}
	for _, p := range t.spec.Ports {
		w.ports++
		t.labels.Addresses[p.Name] = fmt.Sprintf("127.0.0.1:%d", w.ports)
	}
	t.labels.Created = time.Now().UTC()
	w.things[t.name] = &t
	w.tell()
	return nil
}

// start starts a thing, or returns an error if it cannot run.
func (w *world) start(name, behaviour string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, ok := w.things[name]
	if !ok || t.started {
		return nil
	}
	now := time.Now().UTC()
	line := func(stream, text string) {
		t.out = append(t.out, sdk.LogLine{Time: now, Stream: stream, Text: text})
	}
	switch behaviour {
	case "fails":
		return sdk.InvalidConfig("behaviour", "there is no such program")
	case "exits":
		t.exit = &sdk.Exit{Code: 3, Message: "exited with status 3", At: now}
	case "talks":
		for n := range 5 {
			line("stdout", fmt.Sprintf("out %d", n+1))
		}
		line("stderr", "err 1")
	case "stubborn":
		line("stdout", "stubborn")
	case "shows hosts":
		line("stdout", "127.0.0.1 localhost")
		for name, address := range t.spec.Hosts {
			line("stdout", address+" "+name)
		}
	case "shows":
		shown := t.env["CONFORMANCE"]
		for _, m := range t.spec.Mounts {
			shown += "\n" + strings.TrimSuffix(string(m.Data), "\n")
		}
		for _, v := range t.spec.Volumes {
			if data, err := os.ReadFile(filepath.Join(v.Source, "data.txt")); err == nil {
				shown += "\n" + strings.TrimSuffix(string(data), "\n")
			}
		}
		for _, l := range strings.Split(shown, "\n") {
			line("stdout", l)
		}
	}
	t.started = true
	w.tell()
	return nil
}

// stop ends a thing: at once, or after the grace period if it ignores the request.
func (w *world) stop(ctx context.Context, behaviour string, grace time.Duration) error {
	if behaviour == "stubborn" {
		return pause(ctx, grace)
	}
	return pause(ctx, time.Millisecond)
}

func (w *world) remove(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t := w.things[name]; t != nil && t.end != nil {
		t.end()
	}
	delete(w.things, name)
	w.tell()
}

// of lists the things of a cluster.
func (w *world) of(cluster string) []thing {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []thing
	for _, t := range w.things {
		if t.spec.Cluster == cluster || cluster == "*" {
			list = append(list, *t)
		}
	}
	slices.SortFunc(list, func(a, b thing) int { return strings.Compare(a.name, b.name) })
	return list
}

func (w *world) away(down bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down = down
	w.tell()
}

// change changes a thing without the driver.
func (w *world) change(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.things {
		if t.spec.ID == id {
			t.hand++
		}
	}
}
