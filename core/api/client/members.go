package client

import (
	"context"
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	// learnEvery is how often a busy client asks for the voters and the CA, and learnTimeout how long that may take.
	learnEvery   = 10 * time.Second
	learnTimeout = time.Second
)

// Voter is a voting member, with the addresses at which it may serve the API.
type Voter struct {
	Node      string   `json:"node"`
	Addresses []string `json:"addresses,omitempty"`
}

// Members lets a client go on at another voter if Options.Address fails. It needs Options.CA or CADigest. Credentials
// go to these addresses only if the certificate there is that of one of the Voters, because root on a worker could use
// them.
type Members struct {
	Voters []Voter  // as Whoami has last returned them; the client asks again
	Others []string // further addresses, which the voters do not know, such as those of a NAT
	// VotersOnly: Options.Address must lead to a voter, too.
	VotersOnly bool
	// Stay: the client calls only Options.Address.
	Stay bool
	// Learned gets the current voters and CAs from time to time, so that the caller can save them. May be nil.
	Learned func(Whoami)
}

// member is one address of a cluster.
type member struct {
	*Client
	// probes has a connection of its own, so that a probe does not queue behind an upload.
	probes *http.Transport
}

// roster has the addresses among which a client chooses.
type roster struct {
	named []string // in Options.Address

	mu        sync.Mutex
	options   Options // with the current CA
	known     Members
	learned   time.Time
	byAddress map[string]*member
	last      *member // that was chosen
	current   *visit  // nil: the next request chooses
}

// openCluster returns a client that chooses among several addresses.
func openCluster(o Options) (*Client, error) {
	r := &roster{options: o, byAddress: map[string]*member{}}
	if o.Members != nil {
		r.known = *o.Members
	}
	for address := range strings.SplitSeq(o.Address, ",") {
		address = strings.TrimSpace(address)
		if _, err := r.open(address); err != nil {
			return nil, err
		}
		r.named = append(r.named, address)
	}

	r.last = r.byAddress[r.named[0]]
	c := *r.last.Client
	c.address, c.roster = o.Address, r
	return &c, nil
}

// open returns the member at an address. The caller holds mu.
func (r *roster) open(address string) (*member, error) {
	if m := r.byAddress[address]; m != nil {
		return m, nil
	}
	if !strings.HasPrefix(address, "https://") {
		return nil, badAddress(address, "write several addresses as https://HOST:PORT,https://HOST:PORT")
	}

	o := r.options
	o.Address = address
	c, err := openOne(o)
	if err != nil {
		return nil, err
	}
	c.transport.TLSHandshakeTimeout = probeTimeout
	if o.Members != nil {
		c.transport.TLSClientConfig.VerifyConnection = func(s tls.ConnectionState) error { return r.verify(address, s) }
	}

	r.byAddress[address] = &member{Client: c, probes: c.withoutHTTP2().transport}
	return r.byAddress[address], nil
}

// verify checks a server against the current CA and voters, before the client sends any credentials.
func (r *roster) verify(address string, state tls.ConnectionState) error {
	r.mu.Lock()
	o, known := Options{Address: address, CA: r.options.CA, CADigest: r.options.CADigest}, r.known
	r.mu.Unlock()

	config, err := o.tls()
	if err != nil {
		return err
	}
	if err := config.VerifyConnection(state); err != nil {
		return err
	}

	node := strings.TrimPrefix(state.PeerCertificates[0].URIs[0].Path, "/node/")
	isUsersChoice := slices.Contains(r.named, address) && !known.VotersOnly
	if isUsersChoice || slices.ContainsFunc(known.Voters, func(v Voter) bool { return v.Node == node }) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s is node %s, which the login does not know as a voter", address, node).
		WithHint("root on a worker could use your token; if you trust that machine: instar login %s", address)
}

// others returns all members but one.
func (r *roster) others(but *member) (others []*member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	addresses := slices.Clone(r.named)
	if !r.known.Stay {
		addresses = append(addresses, r.known.Others...)
		for _, v := range r.known.Voters {
			addresses = append(addresses, v.Addresses...)
		}
	}

	for _, address := range addresses {
		if m, err := r.open(address); err == nil && m != but && !slices.Contains(others, m) {
			others = append(others, m)
		}
	}
	return others
}

// maxAgeAfter returns how old the voters and the CAs may be after a request. A command that waits for a new CA polls
// the cluster's status, and must not end with only the old one.
func maxAgeAfter(req call) time.Duration {
	if req.path == "/v1/cluster/status" {
		return 0
	}
	return learnEvery
}

// learn asks for the voters and the CAs, if they are older than maxAge. After a failure the old ones stay.
func (r *roster) learn(ctx context.Context, v *visit, maxAge time.Duration) {
	r.mu.Lock()
	canAsk := r.options.Members != nil && r.options.Token+r.options.Key != ""
	isDue := canAsk && time.Since(r.learned) >= maxAge && v.isReady.Load()
	if isDue {
		r.learned = time.Now()
	}
	r.mu.Unlock()
	if !isDue {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	who, err := v.Whoami(ctx)
	if err != nil || len(who.Voters) == 0 || len(who.CA) == 0 { // an older node names no voters
		return
	}

	r.mu.Lock()
	r.known.Voters, r.options.CA = who.Voters, strings.Join(who.CA, "")
	learned := r.known.Learned
	r.mu.Unlock()
	if learned != nil {
		learned(who)
	}
}

func (r *roster) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.byAddress {
		m.Close()
		m.probes.CloseIdleConnections()
	}
}

// namedNode returns the client for requests that concern the node that gets them. No other member may answer those.
func (c *Client) namedNode() *Client {
	if c.roster == nil {
		return c
	}
	one := *c
	one.address, one.roster, one.isOneOfMany = c.roster.named[0], nil, true
	return &one
}

// nodeWith returns the client for a place of snapshot files. Each node has its own directories, but all reach a bucket.
func (c *Client) nodeWith(place string) *Client {
	if scheme, _, isURL := strings.Cut(place, "://"); isURL && scheme != "file" {
		return c
	}
	return c.namedNode()
}

// lastNode returns the client of the member that was chosen last.
func (c *Client) lastNode() *Client {
	if c.roster == nil {
		return c
	}
	c.roster.mu.Lock()
	defer c.roster.mu.Unlock()
	return c.roster.last.Client
}
