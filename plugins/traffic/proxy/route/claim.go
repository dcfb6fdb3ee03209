package route

import (
	"errors"
	"time"
)

// Why a claim failed.
var (
	ErrGone        = errors.New("the route was removed")
	ErrNoPreview   = errors.New("no such preview")
	ErrNoEndpoint  = errors.New("no endpoint to send to")
	ErrUnreachable = errors.New("no endpoint took a connection")
	ErrHeld        = errors.New("the route is held, and the maximum number of requests waits")
	ErrLate        = errors.New("the route is held, and the request has waited for the maximum time")
	ErrClientGone  = errors.New("the client disconnected while its request was held")
)

// IsUnserved reports whether a claim's error fails a request that no endpoint has counted.
func IsUnserved(err error) bool {
	return errors.Is(err, ErrNoEndpoint) || errors.Is(err, ErrHeld) || errors.Is(err, ErrLate)
}

// NextRevision stands for the revision that has a preview, whatever its number is.
const NextRevision = -1

// ClaimOptions are the options of a claim.
type ClaimOptions struct {
	Now     time.Time
	Preview int // the revision of the preview header; 0: none
	// Tester is the revision of the preview cookie, or NextRevision. It has no effect if there is no such preview; 0:
	// none.
	Tester int
	Client int // the number of the client's cookie, if the route is sticky; 0: each request is distributed by itself
	// ClientGone returns a channel that is closed when the client disconnects. It is called only if the claim has to
	// wait. The function and the channel may be nil.
	ClientGone func() <-chan struct{}
}

// Claim assigns the flight to an endpoint of the route. While the route is held, it waits.
func (r *Route) Claim(f *Flight, ask ClaimOptions) error {
	r.mu.Lock()
	if r.gone {
		r.mu.Unlock()
		return ErrGone
	}
	// Previews are not held: they are used to check a revision before a switch, and a hold may be part of that switch.
	if r.hold != nil && ask.Preview == 0 {
		return r.awaitRelease(f, ask)
	}
	err := r.assign(f, ask)
	r.mu.Unlock()
	return err
}

// assign gives the flight an endpoint of the current pools.
func (r *Route) assign(f *Flight, ask ClaimOptions) error {
	var p *pool
	var e *Endpoint
	if ask.Preview == 0 && ask.Tester != 0 {
		if tested := r.previewPool(ask.Tester); tested != nil {
			ask.Preview = tested.revision
		}
	}
	if ask.Preview != 0 {
		p = r.previewPool(ask.Preview)
		if p == nil {
			return ErrNoPreview
		}
		e = p.choose(f, r.balance, false)
		if e == nil {
			e = p.choose(f, r.balance, true)
		}
	} else if p, e = r.pickFor(f, ask.Client); e == nil {
		p, e = r.pick(f)
	}
	if e == nil {
		if len(f.tried) > 0 {
			return ErrUnreachable
		}
		return ErrNoEndpoint
	}
	if f.route != r {
		f.refused = nil // the lock of another route guards it
	}
	f.route, f.pool, f.Endpoint = r, p, e
	f.Revision, f.Preview = p.revision, ask.Preview != 0
	f.claimed = ask.Now
	f.HTTP2 = r.options.HTTP2 || e.http2
	e.link(f)
	return nil
}

func (r *Route) previewPool(revision int) *pool {
	for _, p := range r.pools {
		if p.preview && (p.revision == revision || revision == NextRevision) {
			return p
		}
	}
	return nil
}
