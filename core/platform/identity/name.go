package identity

import (
	"crypto/x509"
	"math/big"
	"net/url"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// scheme is the scheme of the URI that each certificate has as the name of its holder:
//
//	instar://CLUSTER-ID/node/NAME
//	instar://CLUSTER-ID/client/TOKEN-ID
//
// The cluster's id is the URI's host, so that the CA's name constraint binds it to its own cluster.
const scheme = "instar"

// The kinds of certificates.
const (
	KindNode   = "node"   // of a member: for the servers on all its ports, and as a client of other members
	KindClient = "client" // of a person or a pipeline: as a client of the API only
)

// Name is the name of a certificate's holder.
type Name struct {
	Cluster string // the cluster's id, as in the log's origin
	Kind    string // KindNode or KindClient
	ID      string // the node's name, or the id of the Token object that gives the client its role
}

// URI returns the name as certificates have it.
func (n Name) URI() *url.URL {
	return &url.URL{Scheme: scheme, Host: n.Cluster, Path: "/" + n.Kind + "/" + n.ID}
}

// String returns the text of URI.
func (n Name) String() string { return n.URI().String() }

// Check refuses a name that NameOf could not read from a certificate.
func (n Name) Check() error {
	if n.Kind != KindNode && n.Kind != KindClient {
		return core.Errorf(core.CodeInvalid, "%q is not a kind of certificate (%s or %s)", n.Kind, KindNode, KindClient)
	}
	if err := CheckClusterID(n.Cluster); err != nil {
		return err
	}
	return core.CheckName(n.Kind, n.ID)
}

// CheckClusterID checks that an id has 1 to 63 lower-case letters and digits.
func CheckClusterID(id string) error {
	if id == "" || len(id) > 63 || strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		return core.Errorf(core.CodeInvalid, "%q is not a valid cluster id (example: 5d41402abc4b2a76)", id)
	}
	return nil
}

// NameOf reads the name of a certificate's holder. The certificate must have exactly one URI.
func NameOf(cert *x509.Certificate) (Name, error) {
	if len(cert.URIs) != 1 {
		return Name{}, core.Errorf(core.CodeDenied, "certificate %s has %d URIs; certificates of instar have one",
			Serial(cert.SerialNumber), len(cert.URIs))
	}
	u := cert.URIs[0]
	parts := strings.Split(strings.TrimPrefix(u.Path, "/"), "/")
	if u.Scheme == scheme && len(parts) == 2 {
		n := Name{Cluster: u.Host, Kind: parts[0], ID: parts[1]}
		if n.Check() == nil && n.String() == u.String() {
			return n, nil
		}
	}
	return Name{}, core.Errorf(core.CodeDenied, "certificate %s is for %q, not for a node or client of instar",
		Serial(cert.SerialNumber), u)
}

// Peer is what a member's certificate says about it.
type Peer struct {
	Node      string
	ClusterID string
	Serial    string // as in core.Certificate
	NotAfter  time.Time
}

// PeerOf reads a member's certificate, without verifying it.
func PeerOf(cert *x509.Certificate) (Peer, error) {
	n, err := NameOf(cert)
	if err != nil {
		return Peer{}, err
	}
	if n.Kind != KindNode {
		return Peer{}, core.Errorf(core.CodeDenied, "certificate %s is for %s, not for a node", Serial(cert.SerialNumber), n)
	}
	return Peer{Node: n.ID, ClusterID: n.Cluster, Serial: Serial(cert.SerialNumber), NotAfter: cert.NotAfter}, nil
}

// Serial returns the text of a serial number, as in core.Certificate.
func Serial(n *big.Int) string {
	if n == nil {
		return ""
	}
	return n.Text(16)
}
