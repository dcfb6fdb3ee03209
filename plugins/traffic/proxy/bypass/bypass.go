// Package bypass lets the kernel give the connections of a TCP route to a process on the same machine, so that their
// data does not pass the proxy. The route still counts and drains them. Where that cannot work, the proxy serves them.
package bypass

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// LookEvery is how often Update must be called while there are ways.
const LookEvery = time.Second

// Ways has all ways of a proxy. It is not safe for concurrent use.
type Ways struct {
	logger hclog.Logger
	all    map[Way]*way
}

// New returns an empty set.
func New(logger hclog.Logger) *Ways { return &Ways{logger: logger, all: map[Way]*way{}} }

// Update opens the ways that are true in wanted, and closes the others. Those that it lacks stay until their
// connections have ended.
func (ws *Ways) Update(wanted map[Way]bool) {
	ws.CloseOthers(wanted)
	for key, isOpen := range wanted {
		if ws.all[key] == nil {
			ws.all[key] = &way{Way: key, logger: ws.logger.With("route", key.Route.ID, "instance", key.To.ID)}
		}
		ws.all[key].set(isOpen)
	}

	for key, w := range ws.all {
		if w.lookup == nil {
			w.refresh()
		}
		if _, isWanted := wanted[key]; !isWanted && len(w.flights) == 0 {
			delete(ws.all, key)
		}
	}
}

// CloseOthers closes the ways that are not true in wanted. That must precede the removal of their endpoints.
func (ws *Ways) CloseOthers(wanted map[Way]bool) {
	for key, w := range ws.all {
		if !wanted[key] {
			w.close()
		}
	}
}

// Leave forgets ways whose connections another process follows from now on.
func (ws *Ways) Leave(ways map[Way]bool) {
	for key := range ways {
		if w := ws.all[key]; w != nil {
			w.close()
			w.endFlights()
			delete(ws.all, key)
		}
	}
}

// Refresh brings the figures of a route up to date.
func (ws *Ways) Refresh(route string) {
	for key, w := range ws.all {
		if key.Route.ID == route {
			w.refresh()
		}
	}
}

// IsEmpty reports whether there is nothing to look after.
func (ws *Ways) IsEmpty() bool { return len(ws.all) == 0 }
