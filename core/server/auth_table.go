package server

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// rule lists the callers that may call an operation.
type rule struct {
	roles      []core.AccessRole
	permission core.Permission // with which any role may call it, too
	public     bool            // without a role
}

// The rules. docs/security.md has the table for readers, and a test compares the two.
var (
	public            = rule{public: true}
	everyone          = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessOperator, core.AccessDeployer, core.AccessAuditor, core.AccessViewer}}
	allButViewers     = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessOperator, core.AccessDeployer, core.AccessAuditor}}
	audits            = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessOperator, core.AccessAuditor}}
	deploys           = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessOperator, core.AccessDeployer}} // a deployer for its own services only: auth_scope.go
	operates          = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessOperator}}
	adminsAndAuditors = rule{roles: []core.AccessRole{core.AccessAdmin, core.AccessAuditor}}
	admins            = rule{roles: []core.AccessRole{core.AccessAdmin}}
	triagers          = rule{roles: []core.AccessRole{core.AccessAdmin}, permission: core.PermissionTriage}
	exceptors         = rule{roles: []core.AccessRole{core.AccessAdmin}, permission: core.PermissionExceptions}
)

var sessionUsers = rule{roles: []core.AccessRole{core.AccessAdmin}, permission: core.PermissionSessions}

// rules has the rule of each operation, by its id; of a handler outside the OpenAPI document, by its pattern. Operations without a rule are
// always refused. One that a deployer or a viewer may call also needs a scope: auth_scope.go.
var rules = map[string]rule{
	"health": public, "livez": public, "readyz": public, // without details for anonymous callers
	"whoami": everyone, "show-sso": public, "sign-in": public,

	"status": everyone, "watch": everyone, "list-objects": everyone, "events": everyone, "metrics": everyone, "query-metrics": everyone,
	"list-services": everyone, "show-service": everyone, "list-revisions": everyone, "show-revision": everyone, "diff-revisions": everyone,
	"list-rollouts": everyone, "show-rollout": everyone, "show-analysis": everyone, "list-instances": everyone, "show-instance": everyone,
	"list-routes": everyone, "show-route": everyone, "show-load": everyone, "list-nodes": everyone, "list-drivers": everyone, "show-config": everyone,
	"cluster-status": everyone, "list-cluster-nodes": everyone, "show-cluster-node": everyone,
	"list-scalings": everyone, "explain-scaling": everyone, "simulate-scaling": everyone,
	"list-patchings": everyone,
	"list-tasks":     everyone, "list-task-runs": everyone, "show-task-run": everyone,
	"instance-logs": allButViewers, "ended-logs": allButViewers, "task-logs": allButViewers,
	"list-patches": everyone, "show-patch": everyone, "start-patch": deploys, "run-patch": deploys, "cancel-patch": deploys,

	// Hashes reveal nothing of the log, and copies of them outside the cluster prove later that it was not changed.
	"tree-head": everyone, "checkpoint": everyone, "prove-consistency": everyone,
	"list-records": audits, "show-record": audits, "prove-record": audits, "export": audits, "report": audits,
	"list-streams": audits, "put-stream": admins, "delete-stream": admins, // a stream sends the log to another system

	"plan": deploys, "apply": deploys, "rollback-service": deploys, "scale-service": deploys, "restart-service": deploys, "delete-service": deploys,
	"abort-rollout": deploys, "pause-rollout": deploys, "resume-rollout": deploys, "promote-rollout": deploys, "approve-rollout": deploys, "reject-rollout": deploys,
	"replace-instance": deploys, "plan-rebalance": everyone, "rebalance": deploys,
	"open-session": sessionUsers, "session-output": sessionUsers, "session-input": sessionUsers,
	"run-task": deploys, "cancel-task-run": deploys, "pause-task": deploys, "resume-task": deploys,
	"override-scaling": deploys, "resume-scaling": deploys,
	"list-volumes": everyone, "show-volume": everyone, "remove-volume": operates, "rename-volume": operates,
	"list-environments": everyone, "show-environment": everyone, "rollback-environment": deploys, "copy-environment": deploys, "remove-environment": deploys,
	"list-certificates": everyone, "show-certificate": everyone, "renew-host-certificate": operates,
	"list-volume-snapshots": everyone, "show-volume-snapshot": everyone, "show-volume-restore": everyone,
	"save-volumes": deploys, "restore-volumes": deploys, "remove-volume-snapshot": operates,
	"drain-node": operates, "undrain-node": operates, "show-drain": everyone,

	"list-policies": everyone, "show-policy": everyone, "list-violations": everyone, "list-exceptions": everyone, "show-drift": everyone,
	"plan-policies": admins, "apply-policies": admins, "delete-policy": admins, "except-policy": exceptors, "revoke-exception": exceptors,
	"policy-history": audits, "replay-policies": audits,

	"list-vulnerabilities": everyone, "list-triage": everyone, "list-blocked": everyone,
	"triage": triagers, "reopen-vulnerability": triagers, "put-deadlines": admins,
	// Bills and advisories decide which services are reported as vulnerable.
	"list-bills": everyone, "show-bill": everyone, "import-bill": operates, "add-document": operates,
	"list-advisories": everyone, "import-advisories": operates, "remove-advisories": operates,
	// No operation returns values. A deployer may set secrets that only its own services use: core/deploy/secrets_rights.go.
	"list-secrets": everyone, "show-secret": everyone, "set-secret": deploys, "remove-secret": operates,
	"rotate-secret-keys": admins, "set-recovery-key": admins, "adopt-secret-keys": admins,

	"list-checkpoints": everyone, "create-checkpoint": operates, "delete-checkpoint": operates, "plan-return": operates, "return": operates,
	// A snapshot contains everything, also the audit log.
	"download-snapshot": operates, "save-snapshot": operates, "list-snapshots": operates, "prune-snapshots": operates,
	"verify-snapshot": operates, "drill": operates, "list-schedules": everyone, "put-schedule": operates, "delete-schedule": operates,
	"restore": admins, "show-recovery": everyone, "approve-recovery": admins,

	// A source is a principal like a token, and sends secrets to its URL. The handler of the webhook checks its signature.
	"list-sources": everyone, "show-source": everyone, "plan-source": admins, "put-source": admins, "delete-source": admins,
	"sync-source": operates, "pause-source": operates, "resume-source": operates, "source-webhook": public,

	"debug": admins,

	"list-tokens": adminsAndAuditors, "create-token": admins, "revoke-token": admins,
	"list-join-tokens": adminsAndAuditors, "create-join-token": admins, "revoke-join-token": admins,
	"cluster-init": admins, "cluster-join": admins, "cluster-leave": admins, "remove-member": admins,
	"renew-certificate": admins, "rotate-authority": admins,
}

// grant is a right to a part of a request or an answer.
type grant struct {
	what string
	rule rule
}

// grants are the rights in addition to whole operations, for docs/security.md. Each has a test. A grant without roles is
// for administrators at a node's socket only.
var grants = []grant{
	{"the output of instances, in all answers: last lines before a crash, quotes in messages", rules["instance-logs"]},
	{"who else has changed something and why, and the command lines of their `instar run`; earlier versions of objects, by at= and in streams", rules["list-records"]},
	{"exceptions from policies, with a token that has the permission `policy-exceptions`; a deployer's: for its services", everyone},
	{"decisions about vulnerabilities, with a token that has the permission `vulnerability-triage`; a deployer's: for its services", everyone},
	{"commands in fresh instances (`instar run`), with a token that has the permission `sessions`; a deployer's: in those of its services", everyone},
	{"certificate files in a route that no revision of the service has used before", operates},
	{"files of a node that not every user there can read, as artifacts, without artifact_sources", rule{}},
}

// permits reports whether a caller may call the operation.
func (r rule) permits(c *identity.Caller) bool {
	return r.allows(c.Role) || r.permission != "" && c.Role != "" && slices.Contains(c.Permissions, r.permission)
}

// allows reports whether a role may call the operation.
func (r rule) allows(role core.AccessRole) bool {
	return r.public || slices.Contains(r.roles, role)
}

// needs describes the roles that may call the operation.
func (r rule) needs() string {
	if len(r.roles) == 0 {
		return "no role allows it"
	}
	names := make([]string, len(r.roles))
	for i, role := range r.roles {
		names[i] = string(role)
	}
	if r.permission != "" {
		return "it needs the role " + strings.Join(names, " or ") + ", or the permission " + string(r.permission)
	}
	if len(names) == 1 {
		return "it needs the role " + names[0]
	}
	return "it needs one of the roles " + strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}
