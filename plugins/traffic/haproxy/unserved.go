package haproxy

import (
	"context"
	"fmt"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// countOwnAnswers returns the requests of a route that no server has counted. They have failed if the frontend had no
// backend, or a backend had no server that was up. They were declined if a filter has answered them.
func (p plane) countOwnAnswers(ctx context.Context, route *layout.Route) (*sdk.Outcomes, error) {
	commands := []string{"show table " + layout.UnservedTable + " key " + route.Name}
	for i := range route.Backends {
		commands = append(commands, "show stat "+route.BackendName(i)+" 2 -1") // only the row of the backend
	}
	answers, err := p.ask(ctx, commands...)
	if err != nil {
		return nil, err
	}

	own := &sdk.Outcomes{Failed: socket.NamedCounts(answers[0])[route.Name]}
	for i, answer := range answers[1:] {
		counted, err := countWithoutServer(answer)
		if err != nil {
			return nil, err
		}
		own.Declined += counted.Declined
		if counted.Failed == 0 {
			continue // the usual case needs no rows of servers, of which there can be thousands
		}

		withServers, err := p.ask(ctx, "show stat "+route.BackendName(i)+" 6 -1")
		if err != nil {
			return nil, err
		}
		counted, err = countWithoutServer(withServers[0])
		if err != nil {
			return nil, err
		}
		own.Failed += counted.Failed
	}
	return own, nil
}

// countWithoutServer returns the requests of a backend that none of the listed servers has.
func countWithoutServer(answer string) (sdk.Outcomes, error) {
	if !strings.HasPrefix(answer, "# ") {
		return sdk.Outcomes{}, nil // the worker has not loaded this backend
	}
	rows, err := socket.Servers(answer)
	if err != nil {
		return sdk.Outcomes{}, fmt.Errorf("reading the counters of a backend: %w", err)
	}

	var all, ofServers, denied uint64
	for _, row := range rows {
		if row.Name == "BACKEND" {
			all, denied = row.Unconnected, row.Denied
		} else {
			ofServers += row.Unconnected
		}
	}
	return sdk.Outcomes{Failed: all - min(all, ofServers), Declined: denied}, nil
}
