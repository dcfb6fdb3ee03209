package plane

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

// protocol is the ALPN name of the protocol between relays.
const protocol = "instar-relay/1"

// The files of a node's identity. instard writes them.
const (
	certificateFile = "node.crt"
	keyFile         = "node.key"
	authorityFile   = "ca.crt"
)

// formerLifetime is how long certificates of the former CA stay valid after the node has one of a new CA. They stay
// valid longer while the cluster recovers: a restore creates a new CA, and the members join one after the other.
const formerLifetime = time.Minute

// revokeAfter is how long a certificate stays valid after its revocation. The node may have just received a new one,
// which its relay loads within checkEvery.
const revokeAfter = 3 * checkEvery

// trust has the node's identity, and verifies the certificates of other members.
type trust struct {
	mu        sync.RWMutex
	dir       string
	stamps    [3]time.Time // modification times of the loaded files
	current   *identity
	former    *identity            // of the cluster's former CA, or nil
	until     time.Time            // when former expires, unless recover is set
	recover   bool                 // the cluster was restored, and members still join
	revoked   map[string]time.Time // serial numbers, and from when they are refused
	checkedAt time.Time            // when open connections were last compared with revoked
	members   map[string]plan.Member
}

// identity is a certificate of this node with the CA that signed it.
type identity struct {
	own     tls.Certificate
	cluster string // the cluster's id in the certificate
	roots   *x509.CertPool
}

// signer returns the key id of the CA.
func (i *identity) signer() string { return hex.EncodeToString(i.own.Leaf.AuthorityKeyId) }

func (i *identity) verify(leaf *x509.Certificate, usage x509.ExtKeyUsage, at time.Time) error {
	_, err := leaf.Verify(x509.VerifyOptions{Roots: i.roots, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// modTimes returns when the files of an identity were written.
func modTimes(dir string) (stamps [3]time.Time, err error) {
	for i, name := range []string{certificateFile, keyFile, authorityFile} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			return stamps, fmt.Errorf("identity of the node: %w", err)
		}
		stamps[i] = info.ModTime()
	}
	return stamps, nil
}

// needsLoad reports whether the identity on disk differs from the loaded one, or open connections must be checked
// again.
func (t *trust) needsLoad(dir string) bool {
	stamps, err := modTimes(dir)
	t.mu.RLock()
	defer t.mu.RUnlock()
	return err != nil || t.current == nil || t.dir != dir || t.stamps != stamps ||
		t.former != nil && t.isFormerOver() || t.needsRecheck(time.Now())
}

// isFormerOver reports whether the former identity has expired. t.mu must be held.
func (t *trust) isFormerOver() bool { return !t.recover && time.Now().After(t.until) }

// setRecovering sets whether the cluster recovers from a restore.
func (t *trust) setRecovering(now bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.recover && !now {
		t.until = time.Now().Add(formerLifetime)
	}
	t.recover = now
}

// needsRecheck reports whether a certificate has been revoked since the open connections were last checked. t.mu must
// be held.
func (t *trust) needsRecheck(now time.Time) bool {
	for _, from := range t.revoked {
		if from.After(t.checkedAt) && !from.After(now) {
			return true
		}
	}
	return false
}

// load reads the identity if its files have changed. After an error the current identity stays in use: a renewal
// replaces the files one after the other.
func (t *trust) load(dir string) (changed bool, err error) {
	if !t.needsLoad(dir) {
		return false, nil
	}
	stamps, err := modTimes(dir)
	if err != nil {
		return false, err
	}
	own, err := tls.LoadX509KeyPair(filepath.Join(dir, certificateFile), filepath.Join(dir, keyFile))
	if err != nil {
		return false, fmt.Errorf("identity of the node: %w", err)
	}
	authority, err := os.ReadFile(filepath.Join(dir, authorityFile))
	if err != nil {
		return false, fmt.Errorf("CA of the cluster: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return false, fmt.Errorf("CA of the cluster: %s holds no certificate", filepath.Join(dir, authorityFile))
	}
	cluster, _, err := nameOf(own.Leaf)
	if err != nil {
		return false, err
	}
	next := &identity{own: own, cluster: cluster, roots: roots}
	if err := next.verify(own.Leaf, x509.ExtKeyUsageServerAuth, own.Leaf.NotBefore); err != nil {
		return false, fmt.Errorf("identity of the node: its certificate is not of the CA in %s: %w", authorityFile, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil && t.current.cluster == cluster && t.current.signer() != next.signer() {
		t.former, t.until = t.current, time.Now().Add(formerLifetime)
	} else if t.isFormerOver() {
		t.former = nil
	}
	t.dir, t.stamps, t.current = dir, stamps, next
	return true, nil
}

// revoke sets the revoked serial numbers. If it returns true, open connections must be checked again.
func (t *trust) revoke(p *plan.Plan) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.members = p.Members
	now := time.Now()
	revoked := make(map[string]time.Time, len(p.Revoked))
	for _, s := range p.Revoked {
		from, known := t.revoked[s]
		switch {
		case known:
			revoked[s] = from
		case t.revoked == nil: // this process has just started
			revoked[s] = now
		default:
			revoked[s] = now.Add(revokeAfter)
		}
	}
	t.revoked = revoked
	changed = t.needsRecheck(now)
	t.checkedAt = now
	return changed
}

// nameOf returns the cluster and the node that a certificate is for. Its URI is instar://CLUSTER/node/NAME.
func nameOf(leaf *x509.Certificate) (cluster, node string, err error) {
	if len(leaf.URIs) == 1 && leaf.URIs[0].Scheme == "instar" {
		if name, ok := strings.CutPrefix(leaf.URIs[0].Path, "/node/"); ok && name != "" {
			return leaf.URIs[0].Host, name, nil
		}
	}
	return "", "", fmt.Errorf("certificate %x is not for a node of an instar cluster", leaf.SerialNumber)
}

// check verifies a certificate at a time, and returns the node that it is for.
func (t *trust) check(leaf *x509.Certificate, usage x509.ExtKeyUsage, at time.Time) (node string, err error) {
	node, _, err = t.findIdentity(leaf, usage, at)
	return node, err
}

// findIdentity is like check, and also returns the identity whose CA signed the certificate.
func (t *trust) findIdentity(
	leaf *x509.Certificate, usage x509.ExtKeyUsage, at time.Time,
) (node string, by *identity, err error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.current == nil {
		return "", nil, errNoCertificate
	}
	by = t.current
	if err = by.verify(leaf, usage, at); err != nil && t.former != nil && t.former.verify(leaf, usage, at) == nil {
		by, err = t.former, nil
	}
	if err != nil {
		return "", nil, fmt.Errorf("certificate %x: %w", leaf.SerialNumber, err)
	}
	cluster, node, err := nameOf(leaf)
	if err != nil {
		return "", nil, err
	}
	if cluster != by.cluster {
		return "", nil, fmt.Errorf("certificate %x is of another cluster", leaf.SerialNumber)
	}
	if from, ok := t.revoked[leaf.SerialNumber.Text(16)]; ok && !from.After(time.Now()) {
		return "", nil, fmt.Errorf("certificate %x of node %q has been revoked", leaf.SerialNumber, node)
	}
	return node, by, nil
}

var errNoCertificate = errors.New("this node has no certificate yet")

// isMember reports whether the node of a certificate is still a member. It does not verify the certificate.
func (t *trust) isMember(leaf *x509.Certificate) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	cluster, node, err := nameOf(leaf)
	_, member := t.members[node]
	return err == nil && member && t.current != nil && cluster == t.current.cluster
}

// identityFor returns the identity that is signed by a CA, or the current one.
func (t *trust) identityFor(signer string) (*identity, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.current == nil {
		return nil, errNoCertificate
	}
	if t.former != nil && signer == t.former.signer() {
		return t.former, nil
	}
	return t.current, nil
}

// server returns the TLS configuration for connections from members. In the server name (SNI) a member sends the key id
// of the CA that it trusts.
func (t *trust) server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, ClientAuth: tls.RequireAnyClientCert,
		SessionTicketsDisabled: true, // a resumed session would not verify the certificate again
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			i, err := t.identityFor(hello.ServerName)
			if err != nil {
				return nil, err
			}
			return &i.own, nil
		},
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := t.check(s.PeerCertificates[0], x509.ExtKeyUsageClientAuth, time.Now())
			return err
		},
	}
}

// client returns the TLS configuration for one connection to a member.
func (t *trust) client(node string) (*tls.Config, error) {
	own, err := t.identityFor("")
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, ServerName: own.signer(),
		// The standard check needs a host name. VerifyConnection verifies the chain and the node's name instead.
		InsecureSkipVerify: true, //nolint:gosec // see above
		VerifyConnection: func(s tls.ConnectionState) error {
			found, by, err := t.findIdentity(s.PeerCertificates[0], x509.ExtKeyUsageServerAuth, time.Now())
			if err == nil && found != node {
				err = fmt.Errorf("node %q has answered instead", found)
			}
			if err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
			}
			own = by // a member with a certificate of the former CA trusts only that CA
			return nil
		},
		// TLS calls it after VerifyConnection, which may have changed own.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own.own, nil },
	}, nil
}
