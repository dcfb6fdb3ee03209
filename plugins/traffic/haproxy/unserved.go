package haproxy

import (
	"context"
	"fmt"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// countUnserved returns the requests of a route that have failed without being counted at a server: those for which the
// frontend had no backend, and those for which a backend had no server that was up.
func (p plane) countUnserved(ctx context.Context, route *layout.Route) (uint64, error) {
	commands := []string{"show table " + layout.UnservedTable + " key " + route.Name}
	for i := range route.Backends {
		commands = append(commands, "show stat "+route.BackendName(i)+" 2 -1") // only the row of the backend
	}
	answers, err := p.ask(ctx, commands...)
	if err != nil {
		return 0, err
	}

	unserved := socket.NamedCounts(answers[0])[route.Name]
	for i, answer := range answers[1:] {
		failed, err := countWithoutServer(answer)
		if err != nil {
			return 0, err
		}
		if failed == 0 {
			continue // the usual case needs no rows of servers, of which there can be thousands
		}

		withServers, err := p.ask(ctx, "show stat "+route.BackendName(i)+" 6 -1")
		if err != nil {
			return 0, err
		}
		failed, err = countWithoutServer(withServers[0])
		if err != nil {
			return 0, err
		}
		unserved += failed
	}
	return unserved, nil
}

// countWithoutServer returns the failed connections of a backend that none of the listed servers has.
func countWithoutServer(answer string) (uint64, error) {
	if !strings.HasPrefix(answer, "# ") {
		return 0, nil // the worker has not loaded this backend
	}
	rows, err := socket.Servers(answer)
	if err != nil {
		return 0, fmt.Errorf("reading the counters of a backend: %w", err)
	}

	var all, ofServers uint64
	for _, row := range rows {
		if row.Name == "BACKEND" {
			all = row.Unconnected
		} else {
			ofServers += row.Unconnected
		}
	}
	return all - min(all, ofServers), nil
}
