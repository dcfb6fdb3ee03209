package listener

import (
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

// peersPrefix is the path under which members answer API requests that another member forwards.
const peersPrefix = "/api"

// Peers forwards API requests from one member of a cluster to another.
type Peers struct {
	Mesh  *mesh.Mesh
	State *state.State
}

// Send forwards a request to another member unchanged. It adds a header that names the caller.
func (p *Peers) Send(node string, r *http.Request) (*http.Response, error) {
	target := mesh.URL(node, peersPrefix+r.URL.EscapedPath())
	if r.URL.RawQuery != "" {
		target += "?" + r.URL.RawQuery
	}
	out, err := http.NewRequestWithContext(r.Context(), r.Method, target, r.Body)
	if err != nil {
		return nil, err
	}
	out.Header = r.Header.Clone()
	if err := identity.Vouch(out.Header, identity.CallerOf(r.Context())); err != nil {
		return nil, err
	}
	return p.Mesh.Client().Do(out)
}

// Serve answers the requests that other members forward.
func (p *Peers) Serve(handler http.Handler) {
	p.Mesh.Handle(peersPrefix+"/",
		http.StripPrefix(peersPrefix, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			peer, _ := mesh.PeerOf(r.Context())
			role := core.RoleWorker
			if m, there := state.Members.Get(p.State.View(), peer.Node); there && m.State != core.MemberRemoved {
				role = m.Role
			}
			ctx, err := identity.Vouched(r.Context(), r.Header, peer.Node, role)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			handler.ServeHTTP(w, r.WithContext(ctx))
		})))
}
