package core

import "time"

// The kinds of objects for access.
const (
	KindToken     Kind = "token"      // by Token.ID
	KindJoinToken Kind = "join_token" // by JoinToken.ID
)

// AccessRole limits what a principal may do. Everything that the role does not allow is refused.
type AccessRole string

// The access roles.
const (
	AccessAdmin    AccessRole = "admin"    // everything
	AccessOperator AccessRole = "operator" // services, nodes, snapshots; neither members, tokens nor restore
	// writes to the services that the token names; reads everything but the audit log
	AccessDeployer AccessRole = "deployer"
	AccessAuditor  AccessRole = "auditor" // reads everything, the audit log and its exports too
	AccessViewer   AccessRole = "viewer"  // reads everything but the audit log, exports and instances' output
)

// Permission is something that a token allows in addition to its role.
type Permission string

// PermissionExceptions allows to make and revoke exceptions from policies: a deployer for the services of the token, an
// operator for all. An administrator always may.
const PermissionExceptions Permission = "policy-exceptions"

// PermissionTriage allows to decide that a vulnerability is accepted for a while, or does not affect a service: a
// deployer for the services of the token, an operator for all. An administrator always may.
const PermissionTriage Permission = "vulnerability-triage"

// PermissionSessions allows interactive sessions in new instances: a deployer for the services of the token, an
// operator for all. An administrator always may.
const PermissionSessions Permission = "sessions"

// Token lets a client call the API. The secret itself is never stored.
type Token struct {
	Format    int        `json:"format"`
	ID        string     `json:"id"`
	Principal string     `json:"principal"` // the client's name in the log: "token:ci"
	Role      AccessRole `json:"role"`
	// names, or prefixes that end with *; of a deployer, or with LimitReads
	Services  []string  `json:"services,omitempty"`
	Secret    Digest    `json:"secret"` // SHA-256 of the secret, which has 256 random bits
	Created   time.Time `json:"created"`
	CreatedBy string    `json:"created_by"`
	Expires   time.Time `json:"expires,omitzero"` // zero: never
	// Permissions are allowed in addition to the role, sorted.
	Permissions []Permission `json:"permissions,omitempty"`
	// LimitReads: a deployer or a viewer reads only what belongs to Services. Since LevelGuards.
	LimitReads bool `json:"limit_reads,omitempty"`
}

// JoinToken lets machines become members.
type JoinToken struct {
	Format    int       `json:"format"`
	ID        string    `json:"id"`
	Role      Role      `json:"role"`
	Secret    Digest    `json:"secret"` // SHA-256 of the secret
	Created   time.Time `json:"created"`
	CreatedBy string    `json:"created_by"`
	Expires   time.Time `json:"expires"`
	Uses      int       `json:"uses"`             // how often it may still be used; it is deleted at 0
	Node      string    `json:"node,omitempty"`   // the only name that may join with it; empty: any
	Joined    []string  `json:"joined,omitempty"` // the nodes that used it
	// Pool is set if Node is a machine of that pool. Since level 15.
	Pool string `json:"pool,omitempty"`
}
