package haproxy

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// How often the background loop frees drained slots, and converges.
const (
	drainPoll    = 100 * time.Millisecond
	convergePoll = time.Second
)

// runBackground frees the slots of drained endpoints and makes HAProxy match the state, until the driver ends.
func (d *Driver) runBackground() {
	converge := time.NewTicker(convergePoll)
	defer converge.Stop()
	drain := time.NewTimer(0)
	defer drain.Stop()
	for round := 0; ; {
		select {
		case <-d.ctx.Done():
			return
		case <-converge.C:
			// Checking thousands of slots each second would cost too much, so large states are checked less often.
			round++
			if d.needsReload.Swap(false) || round%(1+d.store.state().Slots()/500) == 0 {
				d.convergeAndReport()
			}
		case <-d.wake:
		case <-drain.C:
		}
		if len(d.store.state().Draining(time.Now())) > 0 {
			d.drainSlots()
			drain.Reset(drainPoll)
		}
	}
}

// wakeBackground starts the next round of the background loop now.
func (d *Driver) wakeBackground() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

func (d *Driver) convergeAndReport() {
	ctx, cancel := context.WithTimeout(d.ctx, time.Minute)
	defer cancel()
	_, unlock, err := d.lock(ctx)
	if err != nil {
		return // the driver ends, or another process has the lock
	}
	defer unlock()
	_ = d.noteHealth(d.converge(ctx)) // the next round tries again
}

// drainSlots frees slots whose endpoints have no requests left, and ends requests at their drain deadline.
func (d *Driver) drainSlots() {
	ctx, cancel := context.WithTimeout(d.ctx, 30*time.Second)
	defer cancel()
	t, unlock, err := d.lock(ctx)
	if err != nil {
		return
	}
	defer unlock()
	if err := d.drainSlotsLocked(ctx, t); err != nil && d.ctx.Err() == nil {
		d.logger.Debug("cannot read the state of draining endpoints", "error", err)
	}
}

func (d *Driver) drainSlotsLocked(ctx context.Context, t *target) error {
	next := d.store.state().Copy()
	now := time.Now()
	var routes []*layout.Route
	var leaving, expired []place
	for _, r := range next.Draining(now) {
		r = next.Change(r)
		routes = append(routes, r)
		leaving = append(leaving, findPlaces(r, (*layout.Slot).Leaving)...)
		expired = append(expired, findPlaces(r, func(s *layout.Slot) bool { return s.Expired(now) })...)
	}
	if len(routes) == 0 {
		return nil
	}
	procs, err := t.master().Processes(ctx)
	if err != nil {
		return err
	}
	busy := make(map[*layout.Slot]bool)
	all, err := t.readServers(ctx, procs, routes)
	if err != nil {
		return err
	}
	for _, w := range procs.Workers {
		if err := endOverdue(ctx, t.master(), w, all[w.PID], leaving, busy); err != nil && !w.Old {
			return err // an old worker may have ended since it was listed
		}
		if err := endExpired(ctx, t.master(), w, all[w.PID], expired); err != nil && !w.Old {
			return err
		}
	}
	changed := len(expired) > 0
	for _, at := range expired {
		at.slot.Expires = time.Time{}
	}
	for _, at := range leaving {
		if !busy[at.slot] {
			*at.slot, changed = layout.Slot{}, true
		}
	}
	if !changed {
		return nil
	}
	next.Gone = slices.DeleteFunc(next.Gone, func(r *layout.Route) bool {
		return len(findPlaces(r, (*layout.Slot).Leaving)) == 0
	})
	return d.store.save(next) // the next converge disables the servers of free slots
}

// endOverdue adds the draining endpoints with sessions in one worker to busy, and ends sessions after the drain
// deadline.
func endOverdue(
	ctx context.Context, m socket.Master, w socket.Worker, rows table, leaving []place, busy map[*layout.Slot]bool,
) error {
	overdue := make(map[[2]string]bool)
	for _, at := range leaving {
		row := rows[[2]string{at.backend, at.server}]
		if row.Address != at.slot.Address || row.Sessions == 0 {
			continue
		}
		busy[at.slot] = true
		if time.Now().After(at.slot.Leaves) {
			overdue[[2]string{at.backend, at.server}] = true
		}
	}
	return endSessions(ctx, m, w, overdue)
}

// endExpired ends the long-lived connections (TCP, WebSocket) of expired endpoints in one worker.
func endExpired(ctx context.Context, m socket.Master, w socket.Worker, rows table, expired []place) error {
	busy := make(map[[2]string]bool)
	for _, at := range expired {
		key := [2]string{at.backend, at.server}
		if row := rows[key]; row.Address == at.slot.Address && row.Sessions > 0 {
			busy[key] = true
		}
	}
	if len(busy) == 0 {
		return nil
	}
	answers, err := m.Ask(ctx, w.PID, "show sess")
	if err != nil {
		return err
	}
	var ids, questions, ends []string
	for id, server := range socket.Sessions(answers[0]) {
		if busy[server] {
			ids, questions = append(ids, id), append(questions, "show sess "+id)
		}
	}
	answers, err = m.Ask(ctx, w.PID, questions...)
	if err != nil {
		return err
	}
	for i, id := range ids {
		if socket.IsLongLived(answers[i]) {
			ends = append(ends, "shutdown session "+id)
		}
	}
	_, err = m.Ask(ctx, w.PID, ends...)
	return err
}

// endSessions ends all sessions of some servers, given by backend and name, in one worker. A worker that was replaced
// by a reload accepts this only for single sessions.
func endSessions(ctx context.Context, m socket.Master, w socket.Worker, overdue map[[2]string]bool) error {
	var commands []string
	switch {
	case len(overdue) == 0:
		return nil
	case w.Old:
		answers, err := m.Ask(ctx, w.PID, "show sess")
		if err != nil {
			return err
		}
		for id, server := range socket.Sessions(answers[0]) {
			if overdue[server] {
				commands = append(commands, "shutdown session "+id)
			}
		}
	default:
		for server := range overdue {
			commands = append(commands, "shutdown sessions server "+server[0]+"/"+server[1])
		}
	}
	_, err := m.Ask(ctx, w.PID, commands...)
	return err
}
