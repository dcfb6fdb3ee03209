package haproxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// plane is HAProxy's worker that takes new connections.
type plane struct {
	target *target
	master socket.Master
	pid    int

	version string
	// onForeignMap is called with the lines of HAProxy's map if they are not those that this driver has written; may be
	// nil.
	onForeignMap func(have []socket.Entry)
}

// unavailable gives errors without a code the code Unavailable.
func unavailable(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) ||
		sdk.CodeOf(err) != sdk.CodeInternal {
		return err
	}
	return sdk.Unavailable(time.Second, "%w", err)
}

// plane finds the current worker.
func (t *target) plane(ctx context.Context) (plane, error) {
	procs, err := t.master().Processes(ctx)
	if err != nil {
		return plane{}, unavailable(err)
	}
	w, ok := t.master().CurrentWorker(ctx, procs)
	if !ok {
		return plane{}, sdk.Unavailable(time.Second,
			"HAProxy's master at %s has no worker: its log says why it could not start one", t.MasterSocket)
	}
	if !layout.Supported(w.Version) {
		return plane{}, sdk.Unavailable(time.Minute, "HAProxy is version %s; the driver needs 2.4 or later", w.Version)
	}
	return t.planeOf(w), nil
}

// planeOf is one worker.
func (t *target) planeOf(w socket.Worker) plane {
	return plane{target: t, master: t.master(), pid: w.PID, version: w.Version}
}

func (p plane) ask(ctx context.Context, commands ...string) ([]string, error) {
	return p.master.Ask(ctx, p.pid, commands...)
}

// hasShape reports whether the worker has loaded the configuration with the given marker.
func (p plane) hasShape(ctx context.Context, marker string) (bool, error) {
	answers, err := p.ask(ctx, "show stat "+marker+" 2 -1", "show cli level")
	if err != nil {
		return false, err
	}
	if level := strings.TrimSpace(answers[1]); level != "admin" {
		return false, sdk.Unavailable(time.Minute,
			"the master socket %s has level %s: give -S level admin, or leave the level out", p.target.MasterSocket, level)
	}
	return strings.Contains(answers[0], "\n"+marker+","), nil
}

// hasAnyShape reports whether the worker has loaded a configuration of this driver, of any target.
func (p plane) hasAnyShape(ctx context.Context) bool {
	answers, err := p.ask(ctx, "show backend")
	if err != nil {
		return false
	}
	for name := range strings.Lines(answers[0]) {
		if layout.Marks(strings.TrimSpace(name)) {
			return true
		}
	}
	return false
}

// table has the rows of show stat, by backend and server.
type table map[[2]string]socket.Server

// servers reads the servers of the given backends. Their errors include failed gRPC calls.
func servers(ctx context.Context, m socket.Master, pid int, backends ...string) (table, error) {
	if len(backends) == 0 {
		return table{}, nil
	}
	commands := []string{"show table " + layout.GRPCTable} // first, so that there are never more errors than requests
	for _, b := range backends {
		commands = append(commands, "show stat "+b+" 4 -1")
	}
	answers, err := m.Ask(ctx, pid, commands...)
	if err != nil {
		return nil, err
	}
	rows, failedCalls := make(table), socket.NamedCounts(answers[0])
	for i, answer := range answers[1:] {
		if !strings.HasPrefix(answer, "# ") {
			continue // a worker that never loaded this backend
		}
		list, err := socket.Servers(answer)
		if err != nil {
			return nil, fmt.Errorf("HAProxy's backend %s: %w", backends[i], err)
		}
		for _, s := range list {
			s.Errors += failedCalls[layout.GRPCKey(s.Backend, s.Name)]
			rows[[2]string{s.Backend, s.Name}] = s
		}
	}
	return rows, nil
}

// servers reads the servers of routes, without backends that have no endpoint.
func (p plane) servers(ctx context.Context, routes ...*layout.Route) (table, error) {
	var backends []string
	for _, r := range routes {
		for i := range r.Backends {
			if slices.ContainsFunc(r.Backends[i].Slots, func(s layout.Slot) bool { return !s.Free() }) {
				backends = append(backends, r.BackendName(i))
			}
		}
	}
	return servers(ctx, p.master, p.pid, backends...)
}

// allServers reads the servers of routes, free slots included.
func (p plane) allServers(ctx context.Context, routes []*layout.Route) (table, error) {
	var backends []string
	for _, r := range routes {
		for i := range r.Backends {
			backends = append(backends, r.BackendName(i))
		}
	}
	return servers(ctx, p.master, p.pid, backends...)
}
