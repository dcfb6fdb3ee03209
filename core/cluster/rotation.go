package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/state"
)

// A member trusts only the CAs that it has seen in the store. So a rotation replaces the CA in steps, and every member
// must have seen one step before the next begins: all trust the new CA; it signs, and all renew their certificates; the
// old CA is no longer trusted. An unreachable member stops the rotation until it is reachable again or removed.

// RotateAuthority begins to replace the CA. The leader takes the steps with AdvanceRotation.
func (c *Cluster) RotateAuthority(ctx context.Context, meta core.Meta) (core.Receipt, error) {
	if _, ok := clusterOf(c.cfg.State.View()); !ok {
		return core.Receipt{}, errStandalone()
	}
	meta = meta.WithVerb(core.VerbClusterRotate)
	return c.update(ctx, meta, func(tx *state.Tx) error {
		cluster, _ := clusterOf(tx)
		if r := cluster.Rotation; r != nil {
			return core.Errorf(core.CodeConflict, "a rotation of the CA is in progress since %s",
				r.Since.Format("2006-01-02 15:04")).
				WithHint("`%s` says what it waits for", core.Command("cluster status"))
		}
		old, err := digestOf(cluster.CA[0])
		if err != nil {
			return err
		}
		cluster.Rotation = &core.Rotation{Since: c.now().UTC(), By: meta.Principal, Old: old}
		state.Clusters.Put(tx, core.ClusterObject, cluster)
		return nil
	})
}

func digestOf(authority string) (core.Digest, error) {
	certificates, err := ca.ParseBundle(authority)
	if err != nil {
		return "", err
	}
	return ca.DigestOf(certificates[0]), nil
}

// AdvanceRotation takes the next step of a rotation, if there is one and every member is ready for it.
func (c *Cluster) AdvanceRotation(ctx context.Context) error {
	view := c.cfg.State.View()
	cluster, _ := clusterOf(view)
	r := cluster.Rotation
	if r == nil {
		return nil
	}
	signing, err := digestOf(cluster.CA[0])
	if err != nil {
		return err
	}
	if signing != r.Old {
		return c.retireOldAuthority(ctx, view, &cluster)
	}
	next, err := c.nextAuthority(r.Old)
	if err != nil {
		return err
	}
	if !slices.Contains(cluster.CA, next.PEM()) {
		c.log.Info("rotation of the CA: every member must trust the new one first", "digest", next.Digest())
		return c.updateRotation(ctx, core.VerbClusterCATrust, func(now *core.Cluster) {
			now.CA = []string{now.CA[0], next.PEM()}
		})
	}
	if len(c.unreadyMembers(ctx, view, func(m *core.MemberView) bool {
		return hasRecord(m, c.cfg.Raft.Replica().Origin, trustSeq(view))
	})) > 0 {
		return nil // the status names them
	}
	if err := c.distributeAuthority(ctx, next); err != nil {
		return err
	}
	if err := os.Remove(c.nextCAPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the new CA's key: %w", err)
	}
	c.log.Info("rotation of the CA: the new one signs from now on", "digest", next.Digest())
	return c.updateRotation(ctx, core.VerbClusterCASign, func(now *core.Cluster) {
		rest := slices.DeleteFunc(slices.Clone(now.CA), func(pem string) bool { return pem == next.PEM() })
		now.CA = append([]string{next.PEM()}, rest...)
		now.Rotation.Switched = c.now().UTC()
	})
}

// updateRotation changes the Cluster object, unless the rotation has ended.
func (c *Cluster) updateRotation(ctx context.Context, verb core.Verb, change func(*core.Cluster)) error {
	_, err := c.update(ctx, verb.By(controller, ""), func(tx *state.Tx) error {
		now, ok := clusterOf(tx)
		if !ok || now.Rotation == nil {
			return nil
		}
		rotation := *now.Rotation
		now.CA, now.Rotation = slices.Clone(now.CA), &rotation
		change(&now)
		state.Clusters.Put(tx, core.ClusterObject, now)
		return nil
	})
	return err
}

func (c *Cluster) nextCAPath() string { return filepath.Join(IdentityDir(c.cfg.DataDir), nextCAFile) }

// nextAuthority returns the new CA, and makes it if there is none. Only this node has its key until every member trusts
// it. Another leader that takes over before that makes another one.
func (c *Cluster) nextAuthority(old core.Digest) (*ca.CA, error) {
	if authority, err := c.signer(); err == nil && authority.Digest() != old {
		return authority, nil // an earlier leader has distributed it, and did not finish the step
	}
	next, err := ca.Load(c.nextCAPath())
	if err == nil && next.Digest() != old || err != nil && !core.IsNotFound(err) {
		return next, err
	}
	next, err = ca.New(c.cfg.Raft.ClusterName(), c.cfg.Raft.ClusterID(), c.now())
	if err != nil {
		return nil, err
	}
	err = next.Save(c.nextCAPath())
	return next, err
}

// distributeAuthority sends the new CA's key to every other voter, then uses it here. So every later leader can sign.
func (c *Cluster) distributeAuthority(ctx context.Context, next *ca.CA) error {
	pem, err := next.Marshal()
	if err != nil {
		return err
	}
	servers, err := c.cfg.Raft.Servers()
	if err != nil {
		return err
	}
	for _, s := range servers {
		if !s.Voter || s.Node == c.cfg.Node {
			continue
		}
		if err := c.sendAuthority(ctx, s.Node, pem); err != nil {
			return fmt.Errorf("%s: send the new CA's key: %w", s.Node, err)
		}
	}
	return c.setAuthority(next)
}

// retireOldAuthority ends the trust in the old CA when no member or client uses a certificate of it.
func (c *Cluster) retireOldAuthority(ctx context.Context, view *state.View, cluster *core.Cluster) error {
	signing, err := digestOf(cluster.CA[0])
	if err != nil {
		return err
	}
	if len(c.unreadyMembers(ctx, view, func(m *core.MemberView) bool { return isSignedBy(m, signing) })) > 0 {
		return nil
	}
	if until, _ := clientsOfOldCA(view, cluster.Rotation, c.now()); !until.IsZero() {
		return nil
	}
	c.log.Info("rotation of the CA: finished, the old one is no longer trusted", "digest", signing)
	return c.updateRotation(ctx, core.VerbClusterCARetire, func(now *core.Cluster) {
		now.CA, now.Rotation = now.CA[:1], nil
	})
}

// unreadyMembers asks all members for their Replica, and names those that are not ready for the next step or do not
// answer.
func (c *Cluster) unreadyMembers(ctx context.Context, view *state.View, isReady func(*core.MemberView) bool) []string {
	var members []core.MemberView
	for _, m := range state.Members.All(view) {
		if m.State != core.MemberRemoved {
			members = append(members, core.MemberView{Member: m})
		}
	}
	c.probeAll(ctx, members, c.Replica())
	return namesOfUnready(members, isReady)
}

func namesOfUnready(members []core.MemberView, isReady func(*core.MemberView) bool) []string {
	var out []string
	for i := range members {
		if !isReady(&members[i]) {
			out = append(out, members[i].Member.Name)
		}
	}
	return out
}

// trustSeq is the sequence number of the record that has the CAs which the members must trust.
func trustSeq(r state.Reader) uint64 { return state.Clusters.Seq(r, core.ClusterObject) }

// hasRecord reports whether a member's replica has a record.
func hasRecord(m *core.MemberView, origin string, seq uint64) bool {
	return m.Replica != nil && m.Replica.Origin == origin && m.Replica.Seq >= seq
}

// isSignedBy reports whether a CA has signed the certificate that a member uses. The newest certificate in the store
// may not have reached the member, so the one in use is found by its expiry.
func isSignedBy(m *core.MemberView, authority core.Digest) bool {
	return m.Replica != nil && slices.ContainsFunc(m.Member.Certificates, func(x core.Certificate) bool {
		return x.CA == authority && x.NotAfter.Equal(m.Replica.Expires)
	})
}

// clientsOfOldCA returns the principals with valid client certificates of the old CA, and when the last one expires.
func clientsOfOldCA(r state.Reader, rotation *core.Rotation, now time.Time) (until time.Time, principals []string) {
	for _, t := range state.Tokens.All(r) {
		isCertificate := t.Secret == ""
		if isCertificate && t.Created.Before(rotation.Switched) && t.Expires.After(now) {
			principals = append(principals, t.Principal)
			if t.Expires.After(until) {
				until = t.Expires
			}
		}
	}
	return until, principals
}

// rotationRisks describes the progress of a rotation.
func rotationRisks(r state.Reader, s *core.ClusterStatus, now time.Time) []core.Risk {
	cluster, ok := clusterOf(r)
	if !ok || cluster.Rotation == nil {
		return nil
	}
	notice := func(hint core.Hint, format string, args ...any) []core.Risk {
		return []core.Risk{core.Risk{
			Code: core.ProblemNodeCertificate, Severity: core.SeverityNotice,
			Message: "the CA is being replaced: " + fmt.Sprintf(format, args...),
		}.WithHint("%s", hint)}
	}
	unreachable := core.Hintf("an unreachable member gets it when it is back; if it is lost: %s",
		core.Command("cluster remove", "NODE"))
	signing, err := digestOf(cluster.CA[0])
	if err != nil {
		return notice(core.Hint{}, "%v", err)
	}
	if signing == cluster.Rotation.Old {
		missing := namesOfUnready(s.Members, func(m *core.MemberView) bool { return hasRecord(m, s.Origin, trustSeq(r)) })
		if len(missing) == 0 {
			return notice(core.Hint{}, "every member trusts the new one, which signs in a moment")
		}
		return notice(unreachable, "the old one signs until every member trusts the new one; missing: %s",
			strings.Join(missing, ", "))
	}
	if missing := namesOfUnready(s.Members,
		func(m *core.MemberView) bool { return isSignedBy(m, signing) }); len(missing) > 0 {
		return notice(unreachable, "the new one signs; %d of %d members have a certificate of it; missing: %s",
			len(s.Members)-len(missing), len(s.Members), strings.Join(missing, ", "))
	}
	if until, clients := clientsOfOldCA(r, cluster.Rotation, now); len(clients) > 0 {
		return notice(core.Hintf("to end that earlier, give them new certificates and revoke these: %s",
			core.Command("token revoke", "NAME")),
			"all members have new certificates; the old one is trusted until %s for the client certificates of %s",
			until.Format(time.DateOnly), strings.Join(clients, ", "))
	}
	return notice(core.Hint{}, "the old one will be removed in a moment")
}
