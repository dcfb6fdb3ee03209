package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/platform/mesh"
)

// joinRequest is the request of a machine that wants to become a member.
type joinRequest struct {
	Token   string `json:"token"` // its id
	Secret  []byte `json:"secret"`
	Node    string `json:"node"`
	Address string `json:"address"` // at which other members reach the machine
	Level   int    `json:"level"`
	Version string `json:"version"`
	CSR     []byte `json:"csr"` // PEM
}

// admission is the answer to a joinRequest.
type admission struct {
	Certificate string            `json:"certificate"`
	Bundle      []string          `json:"bundle"`
	Name        string            `json:"name"` // of the cluster
	ID          string            `json:"id"`
	Role        core.Role         `json:"role"`
	Peers       map[string]string `json:"peers"`
}

// JoinConfig configures Join.
type JoinConfig struct {
	Token       string // its text
	Node        string
	Address     string   // at which other members reach this node
	API         []string // names and addresses of this node's API, for its certificate
	Version     string
	Level       int
	DataDir     string
	Credentials *credentials.Store
}

const (
	joinTimeout = 20 * time.Second // of the request to one member
	joinRounds  = 3                // through all addresses of the token
	joinPause   = 2 * time.Second  // between two rounds
)

// Join makes this machine a member: it authenticates with the token and gets a certificate. It does not touch the
// store. The daemon then opens the store with raftstore.Config.Join, and waits for the leader.
func Join(ctx context.Context, cfg JoinConfig) (core.Joined, *Record, error) {
	t, err := token.ParseJoin(cfg.Token)
	if err != nil {
		return core.Joined{}, nil, err
	}
	if err := checkAddress(cfg.Address); err != nil {
		return core.Joined{}, nil, err
	}
	// The machine may replace a member that had its address when the token was made. The leader knows whether that one
	// was removed.
	t.Addresses = slices.DeleteFunc(t.Addresses, func(address string) bool { return address == cfg.Address })
	if len(t.Addresses) == 0 {
		return core.Joined{}, nil, core.Errorf(core.CodeInvalid,
			"a member of the cluster already has the address %s of this node", cfg.Address).
			WithHint("each node needs an address of its own: cluster { advertise = … }")
	}
	csr, err := cfg.Credentials.Request(cfg.Node, append([]string{cfg.Address}, cfg.API...))
	if err != nil {
		return core.Joined{}, nil, err
	}
	request := joinRequest{
		Token: t.ID, Secret: t.Secret[:], Node: cfg.Node, Address: cfg.Address, Level: cfg.Level,
		Version: cfg.Version, CSR: csr,
	}
	admitted, err := sendJoin(ctx, &t, &request)
	if err != nil {
		return core.Joined{}, nil, err
	}
	if err := cfg.Credentials.Install(admitted.Certificate, admitted.Bundle); err != nil {
		return core.Joined{}, nil, err
	}
	record := &Record{
		Phase: PhaseMember, Node: cfg.Node, Name: admitted.Name, ID: admitted.ID, Role: admitted.Role, Peers: admitted.Peers,
	}
	if err := record.Save(cfg.DataDir); err != nil {
		return core.Joined{}, nil, err
	}
	return core.Joined{
		Node: cfg.Node, Cluster: admitted.Name, ID: admitted.ID, Role: admitted.Role, Address: cfg.Address, CA: t.CA,
	}, record, nil
}

// sendJoin sends the request to one member after the other until one admits the machine or refuses it.
func sendJoin(ctx context.Context, t *token.Join, request *joinRequest) (admission, error) {
	var last error
	for range joinRounds {
		for _, address := range t.Addresses {
			admitted, err := sendJoinTo(ctx, address, t.CA, request)
			if err == nil || ctx.Err() != nil || (!core.Retryable(err) && core.CodeOf(err) != core.CodeInternal) {
				return admitted, err
			}
			last = core.Errorf(core.CodeOf(err), "%s: %w", address, err)
		}
		select {
		case <-time.After(joinPause):
		case <-ctx.Done():
		}
	}
	e := core.Errorf(core.CodeUnavailable, "no member of the cluster could answer the request: %w", last)
	return admission{}, e.WithHint("is the cluster address reachable from here, and does the cluster have a leader? " +
		"On a member, instard check prints the rule that its firewall lacks")
}

func sendJoinTo(ctx context.Context, address string, digest core.Digest, request *joinRequest) (admission, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, joinTimeout,
		core.Errorf(core.CodeUnavailable, "no answer within %s", joinTimeout))
	defer cancel()
	dialer := &tls.Dialer{Config: credentials.Pinned(digest, nil, mesh.Join)}
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, address)
		},
	}}
	defer client.CloseIdleConnections() // ends a handshake that hangs, which outlives its request

	var admitted admission
	err := call(ctx, client, http.MethodPost, "http://member"+joinPath, request, &admitted)
	return admitted, err
}
