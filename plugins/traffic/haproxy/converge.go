package haproxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// converge makes the files and HAProxy match the state, after a crash in the middle of a change, a restart or reload of
// HAProxy, or a manual change. The caller holds the lock.
func (d *Driver) converge(ctx context.Context) error {
	return retryWhileCut(ctx, func() error { return d.convergeOnce(ctx) })
}

// retryWhileCut calls do again while a reload of HAProxy interrupts it. do must be idempotent.
func retryWhileCut(ctx context.Context, do func() error) error {
	for end := time.Now().Add(cutTimeout); ; {
		err := do()
		if !errors.Is(err, socket.ErrCut) || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// cutTimeout is the longest interruption that a reload can explain.
const cutTimeout = 10 * time.Second

func (d *Driver) convergeOnce(ctx context.Context) error {
	t, err := d.configured()
	if err != nil {
		return err
	}
	settled := t.known.worker // the worker that had this process's map
	t.forgetKnown()           // compare everything with the files and with HAProxy
	d.startAccessLog(t)
	err = d.updateUsers(t)
	if err != nil {
		return err
	}
	state := d.store.state()
	if err := t.writeFiles(state); err != nil {
		return err
	}
	p, err := t.plane(ctx)
	if err != nil {
		return err
	}
	if p.version != state.Version { // another version may need another configuration
		state.Version = p.version
		if err := d.store.save(state); err != nil {
			return err
		}
		if err := t.writeFiles(state); err != nil {
			return err
		}
	}
	rendering := t.renderer.Render(state)
	loaded, err := p.hasShape(ctx, rendering.Marker)
	if err != nil {
		return unavailable(err)
	}
	if !loaded {
		p, err = d.reload(ctx, t, rendering.Marker)
		if err != nil {
			return err
		}
	}
	err = errors.Join(d.renewCertificates(ctx, p, state), t.removeOtherLists(rendering), t.removeOtherUsers(state))
	if err != nil {
		return sdk.Unavailable(time.Second, "files of HAProxy: %w", err)
	}
	var edited map[string][]string
	if settled != 0 && settled == p.pid {
		edited = map[string][]string{}
		p.onForeignMap = func(have []socket.Entry) { findEditedRoutes(edited, have, state) }
	}
	if err := p.commitMap(ctx, state); err != nil {
		return unavailable(err)
	}
	if err := d.repair(ctx, p, state, edited); err != nil {
		return unavailable(err)
	}
	d.edits.record(edited, state)
	return nil
}

// repair gives every server the address and state of its slot. It adds to edited, unless that is nil, the servers of
// each route that were changed manually.
func (d *Driver) repair(ctx context.Context, p plane, state layout.State, edited map[string][]string) error {
	rows, err := p.allServers(ctx, state.Ordered())
	if err != nil {
		return err
	}
	next := state.Clone()
	var commands []string
	var joining []place
	changed := d.counts.foldEnded(ctx, p, next)
	order := func(at place, state string) {
		commands = append(commands, fmt.Sprintf("set server %s/%s state %s", at.backend, at.server, state))
	}
	for _, r := range next.Ordered() {
		for _, at := range findPlaces(r, func(*layout.Slot) bool { return true }) {
			row, ok := rows[[2]string{at.backend, at.server}]
			here := row.Address == at.slot.Address
			if edit := describeEdit(at, row); ok && edit != "" && edited != nil {
				edited[r.Spec.ID] = append(edited[r.Spec.ID], edit)
			}
			switch s := at.slot; {
			case !ok:
				return sdk.Unavailable(time.Second, "HAProxy has no server %s/%s, though it has loaded the configuration with it",
					at.backend, at.server)
			case s.Serving() && (!here || row.Maintenance()):
				joining = append(joining, at)
			case s.Serving() && row.Draining():
				order(at, "ready")
			case s.Serving() && row.Up() && !s.Checked:
				s.Checked, changed = true, true
			case s.Leaving() && here && !row.Draining() && !row.Maintenance() && !row.Down():
				order(at, "drain")
			case s.Free() && !row.Maintenance():
				order(at, "maint")
			}
		}
	}
	if _, err := p.ask(ctx, commands...); err != nil {
		return err
	}
	if len(joining) > 0 {
		changed = true
		faults, err := p.fillSlots(ctx, joining)
		for _, fault := range faults {
			err = fault
		}
		if err != nil {
			return err
		}
		if err := p.sendEach(ctx, "set server %s/%s state ready", joining); err != nil {
			return err
		}
	}
	if !changed {
		return nil
	}
	next.Reuse(state)
	if err := d.store.save(next); err != nil {
		return err
	}
	return p.target.writeConfig(p.target.renderer.Render(next))
}
