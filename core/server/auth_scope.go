package server

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// scope says which services an operation is about, and so where the limit of a token to its services is checked. The table of roles says
// only who may call the operation.
type scope int

const (
	unstated     scope = iota // refused to every caller that is limited to services
	noService                 // neither request nor answer has anything of a service
	wholeCluster              // about all services, and not divisible: refused if the limit applies
	pathService               // about the service in its path; checkScope checks it
	pathObject                // reads the object in its path; checkScope checks it with reader.checkPath
	eachItem                  // the answer has only what the caller may read: see page and reader
	inRequest                 // the request names services, or an object of theirs; the command checks them
)

// scopes has the scope of each operation that a deployer or a viewer may call, unless its path has {service}. A test fails for one that is
// missing.
var scopes = map[string]scope{
	"whoami": noService, "list-nodes": noService, "list-drivers": noService, "list-advisories": noService,
	"cluster-status": noService, "list-cluster-nodes": noService, "show-cluster-node": noService,
	"tree-head": noService, "checkpoint": noService, "prove-consistency": noService,

	"metrics": wholeCluster, "query-metrics": wholeCluster, // instar does not know the language of a query
	"list-checkpoints": wholeCluster, "list-schedules": wholeCluster, "show-recovery": wholeCluster, "show-drain": wholeCluster,
	"list-sources": wholeCluster, "show-source": wholeCluster, "list-blocked": wholeCluster,

	"show-instance": pathObject, "instance-logs": pathObject, "show-route": pathObject, "show-config": pathObject, "show-bill": pathObject,
	"show-secret": pathObject, "show-certificate": pathObject, "show-patch": pathObject, "show-environment": pathObject,

	"status": eachItem, "watch": eachItem, "list-objects": eachItem, "events": eachItem, "show-load": eachItem, "show-drift": eachItem,
	"list-services": eachItem, "list-rollouts": eachItem, "list-instances": eachItem, "list-routes": eachItem, "list-scalings": eachItem,
	"list-tasks": eachItem, "list-task-runs": eachItem, "list-volumes": eachItem, "list-volume-snapshots": eachItem,
	"list-environments": eachItem, "list-certificates": eachItem, "list-secrets": eachItem,
	"list-policies": eachItem, "show-policy": eachItem, "list-violations": eachItem, "list-exceptions": eachItem,
	"list-patchings": eachItem, "list-patches": eachItem, "list-vulnerabilities": eachItem, "list-triage": eachItem, "list-bills": eachItem,

	"plan": inRequest, "apply": inRequest, "replace-instance": inRequest, "plan-rebalance": inRequest, "rebalance": inRequest,
	"start-patch": inRequest, "run-patch": inRequest, "cancel-patch": inRequest, "set-secret": inRequest,
	"except-policy": inRequest, "revoke-exception": inRequest, "triage": inRequest, "reopen-vulnerability": inRequest,
	"rollback-environment": inRequest, "copy-environment": inRequest, "remove-environment": inRequest,
}

// scopeOf returns the scope of an operation with a path.
func scopeOf(operation, path string) scope {
	r := rules[operation]
	switch {
	case r.public:
		return noService
	case strings.Contains(path, "{service}"):
		return pathService
	case len(r.roles) > 0 && !r.allows(core.AccessDeployer) && !r.allows(core.AccessViewer) && r.permission == "":
		return wholeCluster // no token that is limited to services has one of its roles
	}
	return scopes[operation]
}

// onlyReads reports whether an operation only reads. An auditor may call all of those that a limited token can, and no others.
func onlyReads(operation string) bool { return rules[operation].allows(core.AccessAuditor) }

// enforceScope is the middleware of all operations. It runs on the node that answers, after the check of the role.
func (s *server) enforceScope(hctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(hctx)
	err := checkScope(hctx.Context(), hctx.Operation(), r)
	if err != nil {
		s.writeRefusal(hctx.Context(), w, err)
		return
	}
	next(hctx)
}

// checkScope refuses a request that goes beyond the services of the caller's token.
func checkScope(ctx context.Context, operation *huma.Operation, r *http.Request) error {
	caller, id := readerOf(ctx), operation.OperationID
	scope := scopeOf(id, operation.Path)
	switch {
	case !caller.IsLimited(), scope == noService:
		return nil
	case scope == unstated:
		return core.Errorf(core.CodeDenied, "%s is limited to services, and the operation %s does not state which services it is about",
			caller.Principal, id).WithHint("an operator can call it; please report this as a bug")
	case onlyReads(id) && !caller.LimitReads:
		return nil
	}
	switch scope {
	case pathService:
		if onlyReads(id) {
			return caller.checkRead(r.PathValue("service"))
		}
		return identity.CallerOf(ctx).CheckScope(r.PathValue("service"))
	case pathObject, eachItem:
		if !onlyReads(id) {
			break // these scopes check nothing that a change needs
		}
		if scope == pathObject {
			return caller.checkPath(r)
		}
		return caller.checkRead(r.URL.Query()["service"]...)
	case inRequest:
		if caller.LimitReads && r.PathValue("environment") != "" { // its plan, or a copy of it, shows all of its services
			return caller.checkPath(r)
		}
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s is limited to %s, and %s is about all services", caller.Principal, servicesOf(caller.Caller), id).
		WithHint("use a token without this limit")
}

// servicesOf lists the services of a caller's token.
func servicesOf(c identity.Caller) string { return strings.Join(c.Services, ", ") }
