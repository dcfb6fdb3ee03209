package sdktest_test

import (
	"context"
	"time"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.Attacher = (*soundCompute)(nil)

// Attach implements sdk.Attacher.
func (d *soundCompute) Attach(
	ctx context.Context, id string, _ <-chan sdk.TerminalInput, out func([]byte) error,
) error {
	if err := d.call(ctx); err != nil {
		return err
	}
	name, at := d.name(id), 0
	if _, ok := d.world.find(name); !ok {
		return sdk.NotFound("there is no instance %s", id)
	}
	if !d.world.speak(name) && !d.is("attaches to any instance") {
		return sdk.Conflict("instance %s has no terminal that is free", id)
	}
	if !d.is("keeps a program running without its client") {
		defer d.hangUp(name)
	}
	for {
		next := d.world.next()
		t, ok := d.world.find(name)
		for ; at < len(t.out); at++ {
			if err := out([]byte(t.out[at].Text + "\r\n")); err != nil {
				return err
			}
		}
		if !ok || t.exit != nil {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hangUp ends a program whose client has gone. Only the scripts of the checks ignore the request to stop.
func (d *soundCompute) hangUp(name string) {
	if t, _ := d.world.find(name); t.program == nil || d.is("kills when its client has gone") {
		d.world.hangUp(name)
		return
	}
	time.AfterFunc(10*time.Second, func() { d.world.hangUp(name) })
}

// expectAttach ends a program with a terminal if no client comes.
func (d *soundCompute) expectAttach(t thing) {
	if !t.spec.Terminal || d.is("waits for Attach for ever") {
		return
	}
	limit := time.Minute
	if d.is("does not wait for Attach") {
		limit = 100 * time.Millisecond
	}
	time.AfterFunc(limit, func() {
		if d.world.speak(t.name) {
			d.world.hangUp(t.name)
		}
	})
}

// speak takes the terminal of a thing, if it has one that is not in use.
func (w *world) speak(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, ok := w.things[name]
	if !ok || !t.spec.Terminal || t.spoken {
		return false
	}
	t.spoken = true
	return true
}

// hangUp ends a thing after its terminal was closed.
func (w *world) hangUp(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t, ok := w.things[name]; ok && t.exit == nil {
		t.exit = &sdk.Exit{Code: -1, Signal: "SIGHUP", Message: "ended by SIGHUP", At: time.Now().UTC()}
		w.tell()
	}
}
