package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/state"
)

// The defaults and limits of join tokens.
const (
	TokenLifetime = time.Hour
	TokenUses     = 10
	maxLifetime   = 30 * 24 * time.Hour
	maxUses       = 1000
	maxAddresses  = 16
)

// checkRequest fills in the defaults, and checks the values.
func checkRequest(r *core.JoinTokenRequest) error {
	if r.Role == "" {
		r.Role = core.RoleVoter
	}
	if r.Role != core.RoleVoter && r.Role != core.RoleWorker {
		return core.Errorf(core.CodeInvalid, "%q is not a valid role (%s or %s)", r.Role, core.RoleVoter, core.RoleWorker)
	}
	if r.Expires == 0 {
		r.Expires = core.Duration(TokenLifetime)
	}
	if r.Expires < 0 || r.Expires.Std() > maxLifetime {
		return core.Errorf(core.CodeInvalid, "a join token expires after at most %s, not %s", maxLifetime, r.Expires)
	}
	if r.Uses == 0 {
		r.Uses = TokenUses
	}
	if r.Node != "" {
		if err := core.CheckName("node", r.Node); err != nil {
			return err
		}
		r.Uses = 1
	}
	if r.Uses < 0 || r.Uses > maxUses {
		return core.Errorf(core.CodeInvalid, "a join token has at most %d uses, not %d", maxUses, r.Uses)
	}
	return nil
}

// CreateToken makes a join token. Only the answer has its text.
func (c *Cluster) CreateToken(
	ctx context.Context, meta core.Meta, r core.JoinTokenRequest,
) (core.JoinTokenView, error) {
	return c.createToken(ctx, meta, r, "")
}

// createToken is CreateToken, also for a machine of a pool.
func (c *Cluster) createToken(
	ctx context.Context, meta core.Meta, r core.JoinTokenRequest, pool string,
) (core.JoinTokenView, error) {
	var out core.JoinTokenView
	if err := checkRequest(&r); err != nil {
		return out, err
	}
	authority, err := c.signer()
	if err != nil {
		return out, err
	}
	id, err := token.NewID()
	if err != nil {
		return out, err
	}
	secret, err := token.NewSecret()
	if err != nil {
		return out, err
	}
	now := c.now().UTC()
	meta = meta.WithVerb(core.VerbJoinTokenCreate)
	receipt, err := c.update(ctx, meta, func(tx *state.Tx) error {
		if _, ok := clusterOf(tx); !ok {
			return errStandalone()
		}
		out.Token = core.JoinToken{
			Format: core.Format, ID: id, Role: r.Role, Secret: secret.Digest(), Created: now, CreatedBy: meta.Principal,
			Expires: now.Add(r.Expires.Std()), Uses: r.Uses, Node: r.Node, Pool: pool,
		}
		state.JoinTokens.Put(tx, id, out.Token)
		out.Text, err = token.Join{ID: id, Secret: secret, CA: authority.Digest(), Addresses: c.joinAddresses(tx)}.Text()
		return err
	})
	if err == nil && receipt.Replayed { // then out has a token that was never stored
		return core.JoinTokenView{}, core.Errorf(core.CodeConflict,
			"this request has created its join token already, and only the first answer had the secret").
			WithHint("if that was lost, create another one; the first expires by itself")
	}
	return out, err
}

// joinAddresses returns the addresses that a machine tries when it joins: this node's, then those of other voters.
func (c *Cluster) joinAddresses(r state.Reader) []string {
	out := []string{c.cfg.Address}
	for name, m := range state.Members.All(r) {
		if name != c.cfg.Node && m.State == core.MemberActive && m.Role == core.RoleVoter && len(out) < maxAddresses {
			out = append(out, m.Address)
		}
	}
	return out
}

// Tokens returns the join tokens that have not expired.
func (c *Cluster) Tokens() []core.JoinToken {
	out := []core.JoinToken{}
	for _, t := range state.JoinTokens.All(c.cfg.State.View()) {
		if t.Expires.After(c.now()) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b core.JoinToken) int { return a.Created.Compare(b.Created) })
	return out
}

// RevokeToken deletes a join token.
func (c *Cluster) RevokeToken(ctx context.Context, meta core.Meta, id string) (core.Receipt, error) {
	meta = meta.WithVerb(core.VerbJoinTokenRevoke)
	return c.update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.JoinTokens.Find(tx, id); err != nil {
			return err
		}
		state.JoinTokens.Delete(tx, id)
		return nil
	})
}
