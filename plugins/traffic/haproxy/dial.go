package haproxy

import (
	"context"
	"net"
	"sync"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
)

// dialsAtATime bounds how many instances are dialled at the same time.
const dialsAtATime = 64

// markUnreachable dials the instances of revisions that are about to get their first requests. HAProxy's latest check
// of them may be an interval old, and they may have died since. Those that accept no connection are marked as down in
// rows and in HAProxy, until HAProxy's next check succeeds.
func (p plane) markUnreachable(ctx context.Context, before, after *layout.Route, rows table) error {
	var waited []place
	for _, pool := range after.Spec.Pools {
		if pool.Weight == 0 || weightOf(before, pool.Revision) > 0 {
			continue
		}
		after.EachSlot(func(backend, server string, b *layout.Backend, s *layout.Slot) {
			if b.Revision == pool.Revision && s.Serving() && rows[[2]string{backend, server}].Up() {
				waited = append(waited, place{backend, server, s})
			}
		})
	}
	dead := p.dial(ctx, waited)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, at := range dead {
		key := [2]string{at.backend, at.server}
		row := rows[key]
		row.Status, row.Check = "DOWN", "no connection"
		rows[key] = row
	}
	return p.sendEach(ctx, "set server %s/%s health down", dead)
}

// dial connects to instances, as HAProxy would, and returns those that accepted no connection.
func (p plane) dial(ctx context.Context, places []place) (dead []place) {
	ctx, cancel := context.WithTimeout(ctx, p.target.settings.ConnectTimeout)
	defer cancel()
	var group sync.WaitGroup
	var mu sync.Mutex
	turns := make(chan struct{}, dialsAtATime)
	for _, at := range places {
		turns <- struct{}{}
		group.Go(func() {
			defer func() { <-turns }()
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.slot.Address)
			if err == nil {
				_ = conn.Close() // it was only a test
				return
			}
			mu.Lock()
			defer mu.Unlock()
			dead = append(dead, at)
		})
	}
	group.Wait()
	return dead
}
