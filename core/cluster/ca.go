package cluster

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

// authorityBody is a CA in the form in which voters send it to each other.
type authorityBody struct {
	PEM []byte `json:"pem"` // certificate and key
}

// AuthorityFile returns the path of the CA with its key in the data directory of a voter.
func AuthorityFile(dataDir string) string { return filepath.Join(IdentityDir(dataDir), caFile) }

func (c *Cluster) caPath() string { return AuthorityFile(c.cfg.DataDir) }

// loadAuthority reads the CA, if this node has the key.
func (c *Cluster) loadAuthority() error {
	authority, err := ca.Load(c.caPath())
	if core.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return core.Errorf(core.CodeCorrupt, "%w", err).
			WithHint("run `%s`, and start instard. It gets the key from another voter. The only voter of a cluster makes a "+
				"new CA instead, and users must log in again", aside.Move(c.caPath(), "damaged"))
	}
	c.authority = authority
	return nil
}

// HasAuthority reports whether a data directory has the key of the CA.
func HasAuthority(dataDir string) bool {
	_, err := ca.Load(AuthorityFile(dataDir))
	return err == nil
}

// signer returns the CA; an error if this node does not have the key.
func (c *Cluster) signer() (*ca.CA, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.authority == nil {
		return nil, core.Errorf(core.CodeUnavailable, "node %q leads but does not have the CA's key yet", c.cfg.Node)
	}
	return c.authority, nil
}

// setAuthority saves a CA, then uses it.
func (c *Cluster) setAuthority(authority *ca.CA) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.authority != nil && c.authority.Digest() == authority.Digest() {
		return nil
	}
	if err := authority.Save(c.caPath()); err != nil {
		return err
	}
	c.authority = authority
	return nil
}

// setTrustedAuthority is setAuthority for a CA from another node. It refuses one that this node does not trust.
func (c *Cluster) setTrustedAuthority(pem []byte) error {
	authority, err := ca.Parse(pem)
	if err != nil {
		return err
	}
	if !slices.Contains(c.cfg.Credentials.Bundle(), authority.PEM()) {
		return core.Errorf(core.CodeDenied, "this is not the CA of the cluster")
	}
	return c.setAuthority(authority)
}

// SignClient signs the certificate of an API client. token is the id of the Token object with the client's role.
func (c *Cluster) SignClient(
	_ context.Context, csr []byte, token string, lifetime time.Duration,
) (pem string, expires time.Time, err error) {
	authority, err := c.signer()
	if err != nil {
		return "", time.Time{}, err
	}
	issued, err := authority.SignClient(csr, token, c.now(), lifetime)
	return issued.PEM, issued.NotAfter, err
}

// PrepareVoter sends a node the CA's key and what else a voter must have, before it becomes a voter.
func (c *Cluster) PrepareVoter(ctx context.Context, node string) error {
	authority, err := c.signer()
	if err != nil {
		return err
	}
	pem, err := authority.Marshal()
	if err != nil {
		return err
	}
	if err := c.sendAuthority(ctx, node, pem); err != nil {
		return err
	}
	c.mu.Lock()
	prepare := c.beforePromotion
	c.mu.Unlock()
	if prepare == nil {
		return nil
	}
	return prepare(ctx, node)
}

// BeforePromotion sets a function that PrepareVoter calls after it has sent the CA's key.
func (c *Cluster) BeforePromotion(prepare func(ctx context.Context, node string) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.beforePromotion = prepare
}

func (c *Cluster) sendAuthority(ctx context.Context, node string, pem []byte) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.callNode(ctx, node, http.MethodPut, authorityPath, authorityBody{PEM: pem}, nil)
}

// receiveAuthority takes the CA's key from the leader, which is about to make this node a voter.
func (c *Cluster) receiveAuthority(w http.ResponseWriter, r *http.Request) {
	peer, _ := mesh.PeerOf(r.Context())
	var body authorityBody
	err := decode(r, &body)
	if err == nil && !c.IsVoter(peer.Node) {
		err = core.Errorf(core.CodeDenied, "only a voter can send the CA's key, and node %q is not one", peer.Node)
	}
	if err == nil {
		err = c.setTrustedAuthority(body.PEM)
	}
	c.respond(w, struct{}{}, err)
}

// serveAuthority gives the CA's key to another voter.
func (c *Cluster) serveAuthority(w http.ResponseWriter, r *http.Request) {
	peer, _ := mesh.PeerOf(r.Context())
	if !c.IsVoter(peer.Node) {
		c.respond(w, nil, core.Errorf(core.CodeDenied, "only a voter can get the CA's key, and node %q is not one",
			peer.Node))
		return
	}
	authority, err := c.signer()
	if err != nil {
		c.respond(w, nil, err)
		return
	}
	pem, err := authority.Marshal()
	c.respond(w, authorityBody{PEM: pem}, err)
}

// IsVoter reports whether a member has the role of a voter and is one in Raft's configuration.
func (c *Cluster) IsVoter(node string) bool {
	m, ok := state.Members.Get(c.cfg.State.View(), node)
	if !ok || m.Role != core.RoleVoter || m.State == core.MemberRemoved {
		return false
	}
	servers, err := c.cfg.Raft.Servers()
	return err == nil && slices.Contains(servers, Server{Node: node, Voter: true})
}

// FetchAuthority gets the CA's key from another voter if this voter does not have it. The only voter of a
// cluster makes a new CA instead.
func (c *Cluster) FetchAuthority(ctx context.Context) error {
	if _, err := c.signer(); err == nil {
		return nil
	}
	servers, err := c.cfg.Raft.Servers()
	if err != nil {
		return err
	}
	var last error
	onlyVoter := true
	for _, s := range servers {
		if !s.Voter || s.Node == c.cfg.Node {
			continue
		}
		onlyVoter = false
		one, cancel := context.WithTimeout(ctx, probeTimeout)
		var body authorityBody
		err := c.callNode(one, s.Node, http.MethodGet, authorityPath, nil, &body)
		cancel()
		if err == nil {
			err = c.setTrustedAuthority(body.PEM)
		}
		if err == nil {
			return nil
		}
		last = err
	}
	if onlyVoter {
		return c.replaceLostAuthority(ctx)
	}
	return last
}

// replaceLostAuthority makes a new CA for a cluster that was recovered from a worker, which never had the key. The old
// CA stays trusted, so other members keep their certificates until they renew them.
func (c *Cluster) replaceLostAuthority(ctx context.Context) error {
	certificate, err := c.selfSign()
	if err != nil {
		return err
	}
	authority, err := c.signer()
	if err != nil {
		return err
	}
	c.log.Warn("the CA's key is lost: the cluster has a new CA")
	_, err = c.update(ctx, core.VerbClusterAuthority.By(controller, "the key of the old one is lost"),
		func(tx *state.Tx) error {
			cluster, _ := clusterOf(tx)
			cluster.CA = append([]string{authority.PEM()}, cluster.CA...)
			state.Clusters.Put(tx, core.ClusterObject, cluster)
			m, err := state.Members.Find(tx, c.cfg.Node)
			if err != nil {
				return err
			}
			m.Certificates = append(slices.Clone(m.Certificates), certificate)
			state.Members.Put(tx, c.cfg.Node, m)
			return nil
		})
	return err
}
