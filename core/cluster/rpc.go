package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/subnet"
	"github.com/instarhq/instar/core/state"
)

// The paths of requests between members, over instar-rpc/1.
const (
	renewPath     = "/cluster/renew"
	addressPath   = "/cluster/address"
	storedPath    = "/cluster/address/stored"
	locationPath  = "/cluster/here"
	forkPath      = "/cluster/fork"
	leavePath     = "/cluster/leave"
	drainPath     = "/cluster/drain"
	replicaPath   = "/cluster/replica"
	floatingPath  = "/cluster/floating"
	authorityPath = "/cluster/authority"
)

// registerHandlers registers the handlers for requests of other members.
func (c *Cluster) registerHandlers() {
	c.cfg.Mesh.HandleFunc("GET "+replicaPath,
		func(w http.ResponseWriter, _ *http.Request) { c.respond(w, c.Replica(), nil) })
	c.cfg.Mesh.HandleFunc("POST "+joinPath,
		onLeader(c, func(ctx context.Context, _ mesh.Peer, r joinRequest) (admission, error) {
			return c.admit(ctx, &r) // forwarded by the member that the machine has asked
		}))
	c.cfg.Mesh.HandleFunc("POST "+renewPath, onLeader(c, c.signRenewal))
	c.cfg.Mesh.HandleFunc("POST "+addressPath, onLeader(c, c.storeAddress))
	c.cfg.Mesh.HandleFunc("POST "+storedPath, onLeader(c, c.tellAddress))
	c.cfg.Mesh.HandleFunc("POST "+drainPath, onLeader(c, c.drainPeer))
	c.cfg.Mesh.HandleFunc("POST "+forkPath, onLeader(c, c.storeFork))
	c.cfg.Mesh.HandleFunc("POST "+machineTokenPath, onLeader(c, c.createMachineToken))
	c.cfg.Mesh.HandleFunc("POST "+leavePath, onLeader(c, c.removePeer))
	c.cfg.Mesh.HandleFunc("POST "+locationPath, c.receiveLocation)
	c.cfg.Mesh.HandleFunc("POST "+floatingPath, c.serveAddressCheck)
	c.cfg.Mesh.HandleFunc("PUT "+authorityPath, c.receiveAuthority)
	c.cfg.Mesh.HandleFunc("GET "+authorityPath, c.serveAuthority)
}

// onLeader makes a handler that only the leader executes.
func onLeader[Q, A any](c *Cluster, handle func(context.Context, mesh.Peer, Q) (A, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request Q
		if err := decode(r, &request); err != nil {
			c.respond(w, nil, err)
			return
		}
		peer, _ := mesh.PeerOf(r.Context())
		if !c.cfg.Raft.IsLeader() {
			e := core.Errorf(core.CodeNotLeader, "node %q is not the leader", c.cfg.Node)
			e.RetryAfter = 100 * time.Millisecond
			c.respond(w, nil, e)
			return
		}
		out, err := handle(r.Context(), peer, request)
		c.respond(w, out, err)
	}
}

// updatePeer changes the Member object of the node that sent the request.
func (c *Cluster) updatePeer(
	ctx context.Context, peer mesh.Peer, verb core.Verb, reason string, change func(*state.Tx, *core.Member) error,
) error {
	meta := verb.By("agent:"+peer.Node, reason)
	_, err := c.update(ctx, meta, func(tx *state.Tx) error {
		m, err := state.Members.Find(tx, peer.Node)
		if err != nil {
			return err
		}
		if m.State == core.MemberRemoved {
			return core.Errorf(core.CodeDenied, "node %q was removed from the cluster", peer.Node)
		}
		return change(tx, &m)
	})
	return err
}

// maxBody is the maximum size of requests and responses between nodes, in bytes.
const maxBody = 1 << 20

// wireError is the JSON form of an error.
type wireError struct {
	Code       core.Code     `json:"code"`
	Message    string        `json:"message"`
	Object     string        `json:"object,omitempty"`
	Hint       string        `json:"hint,omitempty"`
	RetryAfter time.Duration `json:"retry_after,omitempty"`
}

// respond writes a value or an error. The text of an error without a code is only logged.
func (c *Cluster) respond(w http.ResponseWriter, value any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		sent := wireError{
			Code: core.CodeInternal, Message: "internal error on node " + c.cfg.Node + "; its log has the cause",
		}
		if e, ok := core.AsError(err); ok {
			sent = wireError{Code: e.Code, Message: err.Error(), Object: e.Object, Hint: e.Hint, RetryAfter: e.RetryAfter}
		} else {
			c.log.Error("a request of another node failed", "error", err)
		}
		w.WriteHeader(http.StatusBadRequest)
		value = sent
	}
	_ = json.NewEncoder(w).Encode(value) // fails only if the client has disconnected
}

// decode decodes the body of a request.
func decode(r *http.Request, into any) error {
	data, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return core.Errorf(core.CodeInvalid, "the request is incomplete: %w", err)
	}
	if len(data) > maxBody {
		return core.Errorf(core.CodeTooLarge, "the request has more than %d bytes", maxBody)
	}
	if err := json.Unmarshal(data, into); err != nil {
		return core.Errorf(core.CodeInvalid, "the request cannot be decoded: %w", err)
	}
	return nil
}

// call sends a request and decodes the answer.
func call(ctx context.Context, client *http.Client, method, url string, request, into any) error {
	var body io.Reader
	if request != nil {
		data, err := json.Marshal(request)
		if err != nil {
			return fmt.Errorf("%s: %w", url, err)
		}
		body = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return withCode(err)
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return withCode(err)
	}
	if resp.StatusCode != http.StatusOK {
		var e wireError
		if json.Unmarshal(data, &e) != nil || e.Code == "" {
			return core.Errorf(core.CodeUnsupported, "%s answered %s", url, resp.Status)
		}
		return &core.Error{Code: e.Code, Message: e.Message, Object: e.Object, Hint: e.Hint, RetryAfter: e.RetryAfter}
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(data, into); err != nil {
		return core.Errorf(core.CodeInternal, "the answer of %s cannot be decoded: %w", url, err)
	}
	return nil
}

// withCode makes an error of the connection CodeUnavailable. One that has a code keeps it, such as a refused
// certificate.
func withCode(err error) error {
	if _, ok := core.AsError(err); ok {
		return err
	}
	return core.Errorf(core.CodeUnavailable, "%w", err)
}

const (
	// probeTimeout is the timeout of short requests to one member.
	probeTimeout = 2 * time.Second
	// findTimeout is the timeout of a request to each member in the search for the leader.
	findTimeout = 5 * time.Second
)

// callNode sends a request to a member.
func (c *Cluster) callNode(ctx context.Context, node, method, path string, request, into any) error {
	return call(ctx, c.cfg.Mesh.Client(), method, mesh.URL(node, path), request, into)
}

// callLeader sends a request to the leader, which may be this node.
func (c *Cluster) callLeader(ctx context.Context, path string, request, into any) error {
	if c.cfg.Raft.IsLeader() {
		return c.callNode(ctx, c.cfg.Node, http.MethodPost, path, request, into)
	}
	return c.callOtherLeader(ctx, path, request, into)
}

// callOtherLeader sends a request to the leader, which is not this node. If the leader is not known, it asks one member
// after the other: those that are not the leader refuse.
func (c *Cluster) callOtherLeader(ctx context.Context, path string, request, into any) error {
	leader := c.cfg.Raft.Leader()
	nodes := []string{}
	if leader != "" && leader != c.cfg.Node {
		nodes = append(nodes, leader)
	}
	for _, node := range c.cfg.Registry.Nodes() {
		if node != leader && node != c.cfg.Node {
			nodes = append(nodes, node)
		}
	}
	last := error(core.Errorf(core.CodeUnavailable, "no other member is known here"))
	for _, node := range nodes {
		one, cancel := context.WithTimeout(ctx, findTimeout)
		err := c.callNode(one, node, http.MethodPost, path, request, into)
		cancel()
		if err == nil || !core.Retryable(err) || ctx.Err() != nil {
			return err
		}
		last = err
	}
	return fmt.Errorf("the leader was not found: %w", last)
}

// Replica returns the version, position in the log and certificate of this node.
func (c *Cluster) Replica() core.Replica {
	r := c.cfg.Raft.Replica()
	r.Node, r.Version, r.Level, r.Started = c.cfg.Node, c.cfg.Version, c.cfg.Level, c.started
	r.Clock = time.Now().UTC().Round(0)
	if self, ok := c.cfg.Credentials.Self(); ok {
		r.Expires = self.NotAfter
	}
	_, err := c.signer()
	r.CA = err == nil
	r.Floating = strings.Join(subnet.Floating(), " ")
	if c.cfg.Mesh != nil {
		r.Unresolved = c.unresolvedNames()
	}
	if c.cfg.Artifacts != nil {
		r.SetArtifacts(c.cfg.Artifacts())
	}
	return r
}

// Probe asks a member for its Replica.
func (c *Cluster) Probe(ctx context.Context, node string) (core.Replica, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var r core.Replica
	err := c.callNode(ctx, node, http.MethodGet, replicaPath, nil, &r)
	return r, err
}
