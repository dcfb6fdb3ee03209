package cluster

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

// The limits of instar-join/1, where any machine can send requests.
const (
	joinHeaders      = 8 << 10 // bytes
	joinReadTimeout  = 5 * time.Second
	joinWriteTimeout = 30 * time.Second
	joinPath         = "/cluster/join"
)

// reachTimeout limits the leader's connection to a machine that joins. It is shorter than findTimeout, so that a member
// that forwards the request gets the answer.
const reachTimeout = 4 * time.Second

// serveJoins answers machines that want to join, until ctx ends.
func (c *Cluster) serveJoins(ctx context.Context) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+joinPath, c.handleJoin)
	server := &http.Server{
		Handler: mux, MaxHeaderBytes: joinHeaders, ReadTimeout: joinReadTimeout, ReadHeaderTimeout: joinReadTimeout,
		WriteTimeout: joinWriteTimeout,
		IdleTimeout:  joinReadTimeout, BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog: c.log.StandardLogger(nil),
	}
	layer := c.cfg.Mesh.Protocol(mesh.Join)
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // also closes the layer
	defer stop()
	_ = server.Serve(layer) // ends with ctx, or when the mesh closes
	return ctx.Err()
}

// handleJoin answers one machine. The number of failed requests from an address is limited.
func (c *Cluster) handleJoin(w http.ResponseWriter, r *http.Request) {
	source, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		source = r.RemoteAddr
	}
	if wait := c.failedJoins.Wait(source); wait > 0 {
		e := core.Errorf(core.CodeUnavailable, "too many joins from %s have failed", source)
		e.RetryAfter = wait
		c.respond(w, nil, e)
		return
	}
	var request joinRequest
	if err := decode(r, &request); err != nil {
		c.failedJoins.Count(source)
		c.respond(w, nil, err)
		return
	}
	admitted, err := c.admitOrForward(r.Context(), &request)
	if err != nil && !core.Retryable(err) {
		c.failedJoins.Count(source)
		c.log.Warn("refused a node that wants to join", "node", request.Node, "from", r.RemoteAddr,
			"token", request.Token, "error", err)
	}
	c.respond(w, admitted, err)
}

func (c *Cluster) admitOrForward(ctx context.Context, request *joinRequest) (admission, error) {
	if c.cfg.Raft.IsLeader() {
		return c.admit(ctx, request)
	}
	var admitted admission
	err := c.callOtherLeader(ctx, joinPath, request, &admitted)
	return admitted, err
}

// admit makes a machine a member, on the leader. One transaction checks the token, uses it and writes the member. Its
// request id has the machine's key: a machine that did not get the answer repeats the request, and gets another
// certificate.
func (c *Cluster) admit(ctx context.Context, request *joinRequest) (admission, error) {
	var out admission
	key, err := request.check()
	if err != nil {
		return out, err
	}
	authority, err := c.signer()
	if err != nil {
		return out, err
	}
	if _, err := c.checkToken(c.cfg.State.View(), request); err == nil {
		// only a machine with a token can make the leader connect
		if err := c.checkReachable(ctx, request); err != nil {
			return out, err
		}
	}
	issued, err := authority.SignNode(request.CSR, request.Node, c.now())
	if err != nil {
		return out, err
	}
	reason := fmt.Sprintf("joined with token %s and key %s", request.Token, key.Short())
	meta := core.VerbClusterJoin.By("join:"+request.Node, reason)
	meta.RequestID = "join-" + request.Token + "-" + string(key)
	receipt, err := c.update(ctx, meta, func(tx *state.Tx) error {
		return c.addMember(tx, request, issued.Record(), reason)
	})
	if err == nil && receipt.Replayed {
		certify := core.VerbClusterCertify.By(meta.Principal, "")
		certify.Cause = receipt.Seq
		_, err = c.update(ctx, certify, func(tx *state.Tx) error {
			m, ok := state.Members.Get(tx, request.Node)
			if !ok || m.State != core.MemberActive || m.Reason != reason {
				return core.Errorf(core.CodeDenied, "node %q has joined with this key before, and was removed or replaced since",
					request.Node).
					WithHint("join with a new token, and with %s", aside.NewDataDir)
			}
			m.Certificates = append(slices.Clone(m.Certificates), issued.Record())
			state.Members.Put(tx, request.Node, m)
			return nil
		})
	}
	if err != nil {
		return out, err
	}
	view := c.cfg.State.View()
	m, _ := state.Members.Get(view, request.Node)
	cluster, _ := clusterOf(view)
	out = admission{
		Certificate: issued.PEM, Bundle: cluster.CA, Name: c.cfg.Raft.ClusterName(), ID: c.cfg.Raft.ClusterID(), Role: m.Role,
		Peers: map[string]string{},
	}
	for name, peer := range state.Members.All(view) {
		if peer.State != core.MemberRemoved {
			out.Peers[name] = peer.Address
		}
	}
	c.log.Info("a node has joined", "node", request.Node, "address", request.Address, "role", m.Role,
		"version", request.Version)
	return out, nil
}

// check checks what does not depend on the state, and returns the digest of the machine's key.
func (r *joinRequest) check() (core.Digest, error) {
	if err := core.CheckName("node", r.Node); err != nil {
		return "", err
	}
	if err := checkAddress(r.Address); err != nil {
		return "", err
	}
	block, _ := pem.Decode(r.CSR)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return "", core.Errorf(core.CodeInvalid, "the certificate request is not PEM")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return "", core.Errorf(core.CodeInvalid, "the certificate request: %w", err)
	}
	return core.DigestBytes(csr.RawSubjectPublicKeyInfo), nil
}

// addMember checks and uses the token, and writes the Member object.
func (c *Cluster) addMember(tx *state.Tx, request *joinRequest, certificate core.Certificate, reason string) error {
	cluster, ok := clusterOf(tx)
	if !ok {
		return errStandalone()
	}
	t, err := c.useToken(tx, request)
	if err != nil {
		return err
	}
	if request.Level < cluster.Level {
		return core.Errorf(core.CodeUnsupported,
			"node %q (instard %s) reads stored formats up to level %d, the cluster is at level %d",
			request.Node, request.Version, request.Level, cluster.Level).WithHint("%s", hintForLevel(tx, cluster.Level))
	}
	var old []core.Certificate
	for name, m := range state.Members.All(tx) {
		switch {
		case name == request.Node && m.State == core.MemberLeaving:
			e := core.Errorf(core.CodeUnavailable, "the cluster is still removing a node with the name %q", name)
			e.RetryAfter = time.Second
			return e
		case name == request.Node && m.State != core.MemberRemoved:
			return core.Errorf(core.CodeConflict, "the cluster already has a node %q, at %s", name, m.Address).
				WithObject(core.KindMember, name).
				WithHint("if that node is lost, first: %s; otherwise give this one another name",
					core.Command("cluster remove", name))
		case name == request.Node:
			old = m.Certificates
		case m.Address == request.Address && m.State != core.MemberRemoved:
			return core.Errorf(core.CodeConflict, "node %q already has the address %s", name, m.Address).
				WithObject(core.KindMember, name).
				WithHint("if that node is lost, first: %s; otherwise give this one another address: cluster { advertise = … }",
					core.Command("cluster remove", name))
		}
	}
	now := c.now().UTC()
	member := core.Member{
		Format: core.Format, Name: request.Node, Role: t.Role, Address: request.Address, State: core.MemberActive,
		Joined: now, Since: now, Reason: reason, Certificates: append(slices.Clone(old), certificate),
	}
	if t.Pool != "" {
		inst, err := wantedMachine(tx, request.Node)
		if err != nil {
			return err
		}
		member.Pool, member.Host = inst.Service, hostOf(tx, &inst)
	}
	state.Members.Put(tx, request.Node, member)
	return nil
}

// checkReachable refuses a machine that the leader cannot reach. As a member it would never get the state, and could
// not report another address.
func (c *Cluster) checkReachable(ctx context.Context, request *joinRequest) error {
	const hint = "set listen or advertise in its cluster block to an address that all members can reach, open that " +
		"port for them (instard check there prints the rule), and join again"
	if state.IsLoopback(request.Address) && !state.IsLoopback(c.cfg.Address) {
		return core.Errorf(core.CodeInvalid, "other machines cannot reach node %q at the loopback address %s",
			request.Node, request.Address).WithHint(hint)
	}
	conn, err := (&net.Dialer{Timeout: reachTimeout}).DialContext(ctx, "tcp", request.Address)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "the leader %s cannot reach node %q at %s: %w",
			c.cfg.Node, request.Node, request.Address, err).WithHint(hint)
	}
	_ = conn.Close() // nothing was sent
	return nil
}

// checkToken returns the join token of a request, or why it is not valid.
func (c *Cluster) checkToken(r state.Reader, request *joinRequest) (core.JoinToken, error) {
	denied := func(reason string) error {
		return core.Errorf(core.CodeDenied, "the join token %s", reason).
			WithHint("`instar cluster token create`, on a member, makes a new one")
	}
	var secret token.Secret
	t, ok := state.JoinTokens.Get(r, request.Token)
	complete := len(request.Secret) == len(secret)
	copy(secret[:], request.Secret)
	switch {
	case !ok || !complete || !secret.Matches(t.Secret):
		return t, denied("is not known: it is wrong, revoked or used up")
	case !c.now().Before(t.Expires):
		return t, denied("expired at " + t.Expires.Format(time.RFC3339))
	case t.Uses <= 0:
		return t, denied("is used up")
	case t.Node != "" && t.Node != request.Node:
		return t, denied(fmt.Sprintf("is only for node %q", t.Node))
	}
	return t, nil
}

// useToken checks a join token and counts its use.
func (c *Cluster) useToken(tx *state.Tx, request *joinRequest) (core.JoinToken, error) {
	t, err := c.checkToken(tx, request)
	if err != nil {
		return t, err
	}
	t.Uses--
	t.Joined = append(slices.Clone(t.Joined), request.Node)
	if t.Uses == 0 {
		state.JoinTokens.Delete(tx, t.ID)
	} else {
		state.JoinTokens.Put(tx, t.ID, t)
	}
	return t, nil
}
