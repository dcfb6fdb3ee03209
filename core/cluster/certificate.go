package cluster

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

type renewRequest struct {
	CSR []byte `json:"csr"`
}

type renewAnswer struct {
	Certificate string   `json:"certificate"`
	Bundle      []string `json:"bundle"`
}

// hostNames returns the host names and addresses of this node's certificate.
func (c *Cluster) hostNames() []string {
	return slices.Concat([]string{c.cfg.Address}, c.cfg.API, c.floatingNames())
}

// requestRenewal has the leader sign this node's next certificate.
func (c *Cluster) requestRenewal(ctx context.Context, csr []byte) (certificate string, bundle []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var out renewAnswer
	if err := c.callLeader(ctx, renewPath, renewRequest{CSR: csr}, &out); err != nil {
		return "", nil, err
	}
	return out.Certificate, out.Bundle, nil
}

// signRenewal signs a member's next certificate, on the leader.
func (c *Cluster) signRenewal(ctx context.Context, peer mesh.Peer, request renewRequest) (renewAnswer, error) {
	authority, err := c.signer()
	if err != nil {
		return renewAnswer{}, err
	}
	issued, err := authority.SignNode(request.CSR, peer.Node, c.now())
	if err != nil {
		return renewAnswer{}, err
	}
	var bundle []string
	err = c.updatePeer(ctx, peer, core.VerbClusterCertify, "", func(tx *state.Tx, m *core.Member) error {
		cluster, _ := clusterOf(tx)
		bundle = cluster.CA
		m.Certificates = append(slices.Clone(m.Certificates), issued.Record())
		state.Members.Put(tx, m.Name, *m)
		return nil
	})
	return renewAnswer{Certificate: issued.PEM, Bundle: bundle}, err
}

// RenewCertificate asks a member to replace its certificate now. An unreachable member replaces it when it has seen the
// request.
func (c *Cluster) RenewCertificate(ctx context.Context, meta core.Meta, node string) (core.Receipt, error) {
	if _, ok := clusterOf(c.cfg.State.View()); !ok {
		return core.Receipt{}, errStandalone()
	}
	meta = meta.WithVerb(core.VerbClusterRenew)
	return c.update(ctx, meta, func(tx *state.Tx) error {
		m, err := state.Members.Find(tx, node)
		if err != nil {
			return err
		}
		if m.State == core.MemberRemoved {
			return core.Errorf(core.CodeConflict, "node %q was removed from the cluster, and its certificates are revoked",
				node).WithObject(core.KindMember, node)
		}
		m.Certificates = slices.Clone(m.Certificates)
		for i := range m.Certificates {
			m.Certificates[i].Replace = true
		}
		state.Members.Put(tx, node, m)
		return nil
	})
}

// mustReplace reports whether RenewCertificate was called for the certificate in use, or whether that is an interim
// one. The store does not have an interim certificate, so the cluster could not revoke it.
func (c *Cluster) mustReplace(m *core.Member) bool {
	self, installed := c.cfg.Credentials.Self()
	if !installed {
		return false
	}
	if i := slices.IndexFunc(m.Certificates, func(x core.Certificate) bool { return x.Serial == self.Serial }); i >= 0 {
		return m.Certificates[i].Replace
	}
	leaf := c.cfg.Credentials.Leaf()
	return leaf.NotAfter.Sub(leaf.NotBefore) <= ca.InterimLifetime+ca.Skew
}

// SignInterim gives a stopped voter whose certificate is lost or invalid an interim one, with its own copy of the CA's
// key. Without a valid certificate a node cannot reach the leader, which signs all others. It returns when the new
// certificate expires.
func SignInterim(dataDir string, record *Record, now time.Time) (time.Time, error) {
	store, err := credentials.Open(IdentityDir(dataDir))
	if err != nil { // its files are damaged
		store = credentials.Empty(IdentityDir(dataDir))
	}
	old := store.Leaf()
	if old != nil && isValidAt(old, now) {
		return time.Time{}, core.Errorf(core.CodeConflict, "the certificate of node %q is valid until %s",
			record.Node, old.NotAfter.Format(time.DateOnly)).
			WithHint("start instard; to replace a valid certificate: instar cluster certificate renew %s", record.Node)
	}
	authority, err := ca.Load(filepath.Join(IdentityDir(dataDir), caFile))
	if core.IsNotFound(err) {
		return time.Time{}, core.Errorf(core.CodeConflict,
			"node %q does not have the key of the CA, which only voters have", record.Node).
			WithHint("%s, then let the machine join again with %s", core.Command("cluster remove", record.Node),
				aside.NewDataDir)
	}
	if err != nil {
		return time.Time{}, err
	}

	// Without the former certificate, the node learns the other names and CAs from its cluster.
	hosts, bundle := []string{record.Peers[record.Node]}, []string{authority.PEM()}
	if old != nil {
		hosts, bundle = slices.Clone(old.DNSNames), store.Bundle()
		for _, ip := range old.IPAddresses {
			hosts = append(hosts, ip.String())
		}
	}
	csr, err := store.Request(record.Node, hosts)
	if err != nil {
		return time.Time{}, err
	}
	issued, err := authority.SignInterim(csr, record.Node, now)
	if err != nil {
		return time.Time{}, err
	}
	return issued.NotAfter, store.Install(issued.PEM, bundle)
}

// selfSign installs a certificate that this node signs for itself. It makes the CA if this node does not have the key.
func (c *Cluster) selfSign() (core.Certificate, error) {
	authority, err := c.signer()
	if err != nil {
		authority, err = ca.New(c.cfg.Raft.ClusterName(), c.cfg.Raft.ClusterID(), c.now())
		if err != nil {
			return core.Certificate{}, err
		}
		if err := c.setAuthority(authority); err != nil {
			return core.Certificate{}, err
		}
	}
	csr, err := c.cfg.Credentials.Request(c.cfg.Node, c.hostNames())
	if err != nil {
		return core.Certificate{}, err
	}
	issued, err := authority.SignNode(csr, c.cfg.Node, c.now())
	if err != nil {
		return core.Certificate{}, err
	}
	bundle := []string{authority.PEM()}
	if cluster, ok := clusterOf(c.cfg.State.View()); ok {
		bundle = append(bundle, cluster.CA...)
	}
	return issued.Record(), c.cfg.Credentials.Install(issued.PEM, bundle)
}
