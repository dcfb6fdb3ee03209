package bypass

import (
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// Way leads from the address of a route to one of its endpoints on this machine.
type Way struct {
	Route *route.Route
	From  netip.AddrPort // IPv4, or unspecified
	To    sdk.Endpoint
}

// maxPause is the longest time between two attempts to open a way.
const maxPause = time.Minute

// way is the state of a Way.
type way struct {
	Way
	logger hclog.Logger

	listener socket            // zero until it is found
	lookup   *lookup           // nil: the way is closed
	counted  uint64            // what the route knows of the lookup's count
	flights  map[uint64]flight // by cookie

	failure string // why the last attempt has failed
	pause   time.Duration
	retryAt time.Time
}

// flight is a connection that the route knows.
type flight struct {
	*route.Flight
	isOpening bool
}

// set opens or closes the way. A closed one is still searched once, for the connections that a previous proxy has left.
func (w *way) set(isOpen bool) {
	if w.lookup != nil {
		if isOpen && w.lookup.hasSocket() {
			return
		}
		w.close()
	}

	isNeeded := isOpen || w.listener.cgroup == 0
	if !isNeeded || time.Now().Before(w.retryAt) {
		return
	}
	err := w.connect(isOpen)
	if err == nil {
		w.failure, w.pause = "", 0
		return
	}

	w.retryAt, w.pause = time.Now().Add(w.pause), min(2*w.pause+LookEvery, maxPause)
	if isOpen && err.Error() != w.failure {
		w.failure = err.Error()
		w.logger.Info("connections to a direct port pass the proxy", "reason", err)
	}
}

func (w *way) connect(isOpen bool) error {
	l, err := openListener(w.To)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(l.fd) }() // the instance has the original

	w.listener = l.socket
	w.follow(true)
	if isOpen {
		w.lookup, err = startLookup(w.From, l.fd)
	}
	return err
}

// close returns when the route knows all connections that have taken the way.
func (w *way) close() {
	if w.lookup != nil {
		w.Route.CountAdopted(w.To, w.lookup.stop()-w.counted)
		w.lookup, w.counted = nil, 0
		w.follow(true)
	}
}

// refresh brings the route's figures up to date.
func (w *way) refresh() {
	if w.lookup != nil {
		total := w.lookup.count()
		w.Route.CountAdopted(w.To, total-w.counted)
		w.counted = total
		w.follow(true)
	} else if len(w.flights) > 0 {
		w.follow(false)
	}
}

// follow makes the flights equal to the kernel's list of connections.
func (w *way) follow(acceptsNew bool) {
	sockets, err := listSockets(w.listener.Family, w.From.Port(), connected)
	if err != nil {
		w.logger.Warn("cannot count the connections to a direct port", "error", err)
		return
	}

	current := map[uint64]flight{}
	for _, s := range sockets {
		known, isKnown := w.flights[s.ID.Cookie]
		_, isRepeated := current[s.ID.Cookie] // the kernel's list is no snapshot
		switch {
		case isRepeated, !w.mayOwn(&s):
		case isKnown && !known.isOpening:
			current[s.ID.Cookie] = known
			delete(w.flights, s.ID.Cookie)
		case isKnown || acceptsNew:
			if f := w.newFlight(s); w.Route.Adopt(f.Flight, w.To) {
				current[s.ID.Cookie] = f
			}
		}
	}

	w.endFlights() // last, because a removed endpoint without flights is forgotten
	w.flights = current
}

// mayOwn reports whether a connection has taken the way. During its handshake that is unknown, so a drain waits for it.
func (w *way) mayOwn(s *socket) bool {
	isAtAddress := w.From.Addr().IsUnspecified() || s.localIP() == w.From.Addr()
	isOwn := s.cgroup == w.listener.cgroup || s.cgroup == 0
	return isAtAddress && isOwn && !s.isClosed()
}

func (w *way) newFlight(s socket) flight {
	if s.cgroup == 0 {
		return flight{Flight: &route.Flight{Abort: func() {}}, isOpening: true}
	}

	return flight{Flight: &route.Flight{Abort: func() {
		if err := s.reset(); err != nil {
			w.logger.Warn("cannot end a connection to a direct port", "error", err)
		}
	}}}
}

func (w *way) endFlights() {
	for _, f := range w.flights {
		f.Done(route.Outcome{Aborted: true}) // the lookup has counted it
	}
	w.flights = nil
}
