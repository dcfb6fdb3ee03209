package cluster

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
)

const (
	riskyExpiry = 14 * 24 * time.Hour // until a certificate expires; it should have been renewed long before
	// riskyCAExpiry is longer than the lifetime of a node's certificate, which cannot outlive its CA.
	riskyCAExpiry = 2 * ca.NodeLifetime

	minuteLayout = "2006-01-02 15:04 MST"
)

// seenCertificates has, by node, the certificates that this node has just seen: its own, and those that it has refused
// because of their dates.
type seenCertificates map[string]*x509.Certificate

// outOfDate returns the certificate whose dates have caused an error; nil: the error has another cause.
func outOfDate(err error) *x509.Certificate {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return invalid.Cert
	}
	return nil
}

func isValidAt(certificate *x509.Certificate, now time.Time) bool {
	return !now.Before(certificate.NotBefore) && now.Before(certificate.NotAfter)
}

// correctExpiry replaces the stored dates of expiry with what this node really knows.
func correctExpiry(s *core.ClusterStatus, seen seenCertificates) {
	for i := range s.Members {
		m := &s.Members[i]
		if certificate := seen[m.Member.Name]; certificate != nil {
			m.Expires = certificate.NotAfter
		} else if !m.Reachable && s.Leader == "" {
			// This node's store may be months old, and the member may have renewed its certificate since (I16).
			m.Expires = time.Time{}
		}
	}
}

// certificateRisks names the members whose certificates are not valid, which is critical, or expire soon.
func certificateRisks(s *core.ClusterStatus, seen seenCertificates, dataDir string, now time.Time) (out []core.Risk) {
	for i := range s.Members {
		m := &s.Members[i]
		name := m.Member.Name
		r := core.Risk{Code: core.ProblemNodeCertificate, Severity: core.SeverityCritical, Node: name}

		// Only the node itself knows where its files are. The package installs the configuration at this path.
		flag := "-config /etc/instar/instard.hcl"
		if name == s.Node {
			flag = "-data-dir " + dataDir
		}
		r.SetHint(core.Hintf("if the clock of %s is right (it shows %s): %s", s.Node, now.UTC().Format(time.DateOnly),
			renewalRemedy(&m.Member, flag)))

		switch {
		case seen[name] != nil && now.Before(seen[name].NotBefore):
			r.Message = fmt.Sprintf("the certificate of %s is not valid before %s: a clock was ahead when it was signed, "+
				"or the clock of %s is behind now", name, seen[name].NotBefore.Format(minuteLayout), s.Node)
		case m.Expires.IsZero():
			if s.Leader == "" || m.Reachable || len(m.Member.Certificates) > 0 {
				continue
			}
			// The leader deletes expired certificates from the store.
			r.Message = "the certificate of " + name + " has expired"
		case now.After(m.Expires):
			r.Message = fmt.Sprintf("the certificate of %s has expired on %s", name, m.Expires.Format(time.DateOnly))
		case m.Expires.Sub(now) < riskyExpiry:
			r.Severity = core.SeverityWarning
			r.Message = fmt.Sprintf("the certificate of %s expires on %s", name, m.Expires.Format(time.DateOnly))
			r.SetHint(core.Hintf("it is renewed automatically while there is a leader; see the log of instard there"))
			if !m.Reachable {
				r.SetHint(core.Hintf("start instard there before that day; it then renews the certificate by itself"))
			}
		default:
			continue
		}
		out = append(out, r)
	}
	return out
}

func renewalRemedy(m *core.Member, flag string) core.Hint {
	if m.Role == core.RoleVoter {
		return core.Hintf("stop instard on %s, run `instard cluster renew %s` there, and start it again", m.Name, flag)
	}
	return core.Hintf("run `%s` on a voter, and let %s join again with an empty data "+
		"directory; keep the old directory, which may have volumes", core.Command("cluster remove", m.Name), m.Name)
}

// invalidCertificate returns the risk of a status that says that a node's certificate is not valid; nil: there is none.
func invalidCertificate(s *core.ClusterStatus, node string) *core.Risk {
	i := slices.IndexFunc(s.Risks, func(r core.Risk) bool {
		return r.Code == core.ProblemNodeCertificate && r.Severity == core.SeverityCritical && r.Node == node
	})
	if i < 0 {
		return nil
	}
	return &s.Risks[i]
}

// authorityRisks warns before the CA expires. Only an operator replaces it, because all users must then log in again.
func authorityRisks(cluster *core.Cluster, now time.Time) []core.Risk {
	bundle, err := ca.ParseBundle(cluster.CA...)
	if err != nil || bundle[0].NotAfter.Sub(now) > riskyCAExpiry {
		return nil // followStore reports a bundle that cannot be read
	}

	expires := bundle[0].NotAfter
	r := core.Risk{
		Code: core.ProblemNodeCertificate, Severity: core.SeverityWarning, Subject: "CA",
		Message: "the cluster's CA is valid only until " + expires.Format(time.DateOnly) +
			"; without it, the nodes cannot reach each other",
	}.WithHint("`%s` replaces it; users must then log in again", core.Command("cluster certificate renew", "-ca"))
	if expires.Sub(now) < riskyExpiry {
		r.Severity = core.SeverityCritical
	}
	return []core.Risk{r}
}
