// Package accessapi has the operations of the API that give access: tokens, client certificates and single sign-on.
package accessapi

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

const (
	// certificateLifetime is the default lifetime of a client certificate.
	certificateLifetime = 30 * 24 * time.Hour
	// forgetAfter is the time for which an expired token stays in the lists.
	forgetAfter = 7 * 24 * time.Hour
)

// Tokens has the operations on tokens and client certificates.
type Tokens struct {
	Node       string
	State      *state.State
	Origin     func() string // name/cluster-id/generation of the log
	SignClient ClientSigner  // nil: this node is standalone, and has no CA
	Now        func() time.Time

	creating sync.Mutex // held while a token is created
}

// ClientSigner signs a client certificate for a Token object, and returns it as PEM with the time when it expires.
type ClientSigner func(ctx context.Context, csr []byte, token string, lifetime time.Duration) (string, time.Time, error)

// TokenView is a token without the digest of its secret.
type TokenView struct {
	ID string `json:"id"`
	// token:NAME; cert:NAME for a client certificate; sso:USER after a sign-in
	Principal   string          `json:"principal"`
	Role        core.AccessRole `json:"role"`
	Services    []string        `json:"services,omitempty"`
	Created     time.Time       `json:"created"`
	CreatedBy   string          `json:"created_by"`
	Expires     time.Time       `json:"expires,omitzero"`
	Certificate bool            `json:"certificate,omitempty"` // it is a client certificate
	// Permissions are the permissions in addition to the role.
	Permissions []core.Permission `json:"permissions,omitempty"`
	LimitReads  bool              `json:"limit_reads,omitempty"` // it reads only what belongs to its services
}

func tokenView(t core.Token) TokenView {
	return TokenView{
		ID: t.ID, Principal: t.Principal, Role: t.Role, Services: t.Services,
		Created: t.Created, CreatedBy: t.CreatedBy, Expires: t.Expires, Certificate: t.Secret == "",
		Permissions: t.Permissions,
		LimitReads:  t.LimitReads,
	}
}

// TokenCreated is the answer to the creation of a token. It cannot be retrieved again.
type TokenCreated struct {
	Token TokenView `json:"token"`
	Text  string    `json:"text,omitempty" doc:"The token; only this answer has it"`
	// Certificate answers a request that came with a CSR.
	Certificate string       `json:"certificate,omitempty" doc:"The client certificate, PEM"`
	Receipt     core.Receipt `json:"receipt"`
}

// Whoami describes the caller.
type Whoami struct {
	Principal string          `json:"principal"`
	Role      core.AccessRole `json:"role"`
	Services  []string        `json:"services,omitempty"`
	Node      string          `json:"node"`         // the node that answers
	Origin    string          `json:"origin"`       // name/cluster-id/generation
	CA        []string        `json:"ca,omitempty"` // the cluster's CA certificates, PEM
	// Permissions are the permissions in addition to the role.
	Permissions []core.Permission `json:"permissions,omitempty"`
	LimitReads  bool              `json:"limit_reads,omitempty"` // the caller reads only what belongs to its services

	Members []string `json:"members,omitempty" doc:"The members of the ensembles among services"`
	Voters  []Voter  `json:"voters,omitempty" doc:"The voters of the cluster"`
}

type createTokenInput struct {
	route.WriteInput
	Body struct {
		Name     string            `json:"name" maxLength:"63" doc:"The principal will be token:NAME, or cert:NAME"`
		Role     core.AccessRole   `json:"role" enum:"admin,operator,deployer,auditor,viewer"`
		Services []string          `json:"services,omitempty" doc:"For a deployer, or with limit_reads: names of services, or prefixes that end with *"`
		Expires  core.Duration     `json:"expires,omitempty" doc:"From now; empty: never, or 720h for a certificate"`
		Allow    []core.Permission `json:"permissions,omitempty" enum:"policy-exceptions,vulnerability-triage,sessions,exec" maxItems:"10" doc:"Permissions besides the role"`
		CSR      string            `json:"csr,omitempty" maxLength:"16384" doc:"A certificate request, PEM: create a client certificate instead of a token"`

		LimitReads bool `json:"limit_reads,omitempty" doc:"For a deployer or a viewer: read only what belongs to its services"`
	}
}

type revokeTokenInput struct {
	route.WriteInput
	Token string `path:"token" maxLength:"64" doc:"Its id"`
}

// Routes returns the operations.
func (h *Tokens) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "whoami", Path: "GET /v1/whoami",
			Summary: "The caller of this request",
			Roles:   route.Everyone, Scope: route.NoService,
		}, h.whoami),
		route.JSON(route.Operation{
			ID: "list-tokens", Path: "GET /v1/tokens",
			Summary: "Tokens and client certificates, without their secrets",
			Roles:   route.AdminsAndAuditors, Scope: route.WholeCluster, Shows: []core.Kind{core.KindToken},
		}, h.list),
		route.Write(route.Operation{
			ID: "create-token", Path: "POST /v1/tokens",
			Summary: "Create a token; only this answer has its text",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbTokenCreate,
			DuringRecovery: true,
		}, h.createToken),
		route.Write(route.Operation{
			ID: "revoke-token", Path: "DELETE /v1/tokens/{token}",
			Summary: "Revoke a token or a client certificate",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbTokenRevoke,
			DuringRecovery: true,
		}, h.revoke),
	}
}

func (h *Tokens) whoami(ctx context.Context, _ *struct{}) (Whoami, error) {
	c := identity.CallerOf(ctx)
	cluster, _ := state.Clusters.Get(h.State.View(), core.ClusterObject)

	var members []string
	for _, name := range c.Services {
		members = append(members, state.EnsembleNamed(h.State.View(), name).Members()...)
	}
	return Whoami{
		Principal: c.Principal, Role: c.Role, Services: c.Services, Permissions: c.Permissions, LimitReads: c.LimitReads,
		Node: h.Node, Origin: h.Origin(), CA: cluster.CA, Members: members, Voters: listVoters(h.State.View()),
	}, nil
}

func (h *Tokens) list(ctx context.Context, in *route.ListInput) (core.Page[TokenView], error) {
	v := h.State.View()
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Tokens.All(v), tokenView)), nil
}

func (h *Tokens) revoke(ctx context.Context, meta core.Meta, in *revokeTokenInput) (core.Applied, error) {
	receipt, err := h.State.Update(ctx, meta, func(tx *state.Tx) error {
		_, err := state.Tokens.Find(tx, in.Token)
		if err != nil {
			return err
		}
		state.Tokens.Delete(tx, in.Token)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

func (h *Tokens) createToken(ctx context.Context, meta core.Meta, in *createTokenInput) (TokenCreated, error) {
	t, text, err := h.newToken(ctx, in)
	if err != nil {
		return TokenCreated{}, err
	}
	out := TokenCreated{Text: text}
	if in.Body.CSR != "" {
		out.Certificate, t.Expires, err = h.SignClient(ctx, []byte(in.Body.CSR), t.ID, t.Expires.Sub(t.Created))
		if err != nil {
			return TokenCreated{}, err
		}
	}
	h.creating.Lock() // so that two requests cannot use the same name
	defer h.creating.Unlock()
	out.Receipt, err = h.State.Update(ctx, meta, func(tx *state.Tx) error {
		for id, other := range state.Tokens.All(tx) {
			expired := !other.Expires.IsZero() && other.Expires.Before(t.Created)
			if other.Principal == t.Principal && !expired {
				return core.Errorf(core.CodeConflict, "%s exists already", t.Principal).WithObject(core.KindToken, id).
					WithHint("choose another name, so that the audit log distinguishes them; or revoke it: instar token revoke %s",
						in.Body.Name)
			}
			if expired && other.Expires.Before(t.Created.Add(-forgetAfter)) {
				state.Tokens.Delete(tx, id)
			}
		}
		return putToken(tx, &t)
	})
	if err == nil && out.Receipt.Replayed {
		err = core.Errorf(core.CodeConflict,
			"this request has created its token already, and only the first answer had the secret").
			WithHint("if that was lost: revoke %s, and create it again", t.Principal)
	}
	if err != nil {
		return TokenCreated{}, err
	}
	out.Token = tokenView(t)
	return out, nil
}

// putToken stores a new token. An older member would let one with limited reads read everything.
func putToken(tx *state.Tx, t *core.Token) error {
	if t.LimitReads {
		if err := state.CheckLevel(tx, "a token with limited reads", core.LevelGuards); err != nil {
			return err
		}
	}
	state.Tokens.Put(tx, t.ID, *t)
	return nil
}

// newToken checks a request and makes the Token object. It also returns the token's text, unless the request is for a
// certificate.
func (h *Tokens) newToken(ctx context.Context, in *createTokenInput) (core.Token, string, error) {
	b := &in.Body
	if err := core.CheckName("token", b.Name); err != nil {
		return core.Token{}, "", err
	}
	if err := identity.CheckLimits(b.Role, b.Services, b.LimitReads); err != nil {
		return core.Token{}, "", err
	}
	if b.Expires < 0 {
		return core.Token{}, "", core.Errorf(core.CodeInvalid, "%s is not a valid lifetime of a token (example: 720h)",
			b.Expires)
	}
	allow := slices.Compact(slices.Sorted(slices.Values(b.Allow)))
	made, err := token.NewAPI()
	if err != nil {
		return core.Token{}, "", err
	}
	now := h.Now().UTC().Truncate(time.Second)
	t := core.Token{
		Format: core.Format, ID: made.ID, Principal: "token:" + b.Name, Role: b.Role, Services: b.Services,
		Secret: made.Secret.Digest(), Created: now, CreatedBy: identity.Principal(ctx), Permissions: allow,
		LimitReads: b.LimitReads,
	}
	if b.Expires > 0 {
		t.Expires = now.Add(b.Expires.Std())
	}
	if b.CSR == "" {
		return t, made.Text(), nil
	}
	if h.SignClient == nil {
		return core.Token{}, "", core.Errorf(core.CodeUnsupported, "node %q has no CA to sign a certificate", h.Node).
			WithHint("`instar cluster init` makes one; without -certificate a token works on any node")
	}
	t.Principal, t.Secret = "cert:"+b.Name, ""
	if t.Expires.IsZero() {
		t.Expires = now.Add(certificateLifetime)
	}
	return t, "", nil
}
