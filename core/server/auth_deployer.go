package server

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// guard limits a caller to the services in its token, in the operations with the scope inRequest.
type guard struct {
	Operations
	state   *state.State
	dataDir string
}

// Authorizer returns the check that the API makes before it applies a set for the caller in ctx. It is for sets from Git sources.
func Authorizer(st *state.State, dataDir string) func(ctx context.Context, set core.Set) error {
	return guard{state: st, dataDir: dataDir}.checkSet
}

// Apply implements Operations.
func (g guard) Apply(ctx context.Context, meta core.Meta, set core.Set, expect map[string]uint64) (core.Applied, error) {
	if err := g.checkSet(ctx, set); err != nil {
		return core.Applied{}, err
	}
	return g.Operations.Apply(ctx, meta, set, expect)
}

// checkSet lets a deployer apply only its own services, and config objects that one of them mounts.
func (g guard) checkSet(ctx context.Context, set core.Set) error {
	mounted := map[string]bool{}
	for i := range set.Services {
		if err := mayChange(ctx, set.Services[i].Name); err != nil {
			return err
		}
		if err := deploy.CheckQueries(ctx, g.state.View(), &set.Services[i]); err != nil {
			return err
		}
		for _, m := range set.Services[i].Spec.Mounts {
			mounted[m.Config] = true
		}
	}
	for i := range set.Configs {
		if c := identity.CallerOf(ctx); c.Role == core.AccessDeployer && !mounted[set.Configs[i].Name] {
			return core.Errorf(core.CodeDenied, "%s may not store the config object %q: none of the applied services mounts it",
				c.Principal, set.Configs[i].Name).WithObject(core.KindConfig, set.Configs[i].Name).WithHint("leave it out, or mount it")
		}
	}
	return g.checkCertificates(ctx, set)
}

// ReplaceInstance implements Operations.
func (g guard) ReplaceInstance(ctx context.Context, meta core.Meta, instance string) (core.Applied, error) {
	if identity.CallerOf(ctx).Role == core.AccessDeployer {
		inst, err := state.Instances.Find(g.state.View(), instance)
		if err != nil {
			return core.Applied{}, err
		}
		if err := mayChange(ctx, inst.Service); err != nil {
			return core.Applied{}, err
		}
	}
	return g.Operations.ReplaceInstance(ctx, meta, instance)
}

// mayChange refuses a limited caller a service that is not in its token.
func mayChange(ctx context.Context, service string) error {
	c := identity.CallerOf(ctx)
	if !c.IsLimited() || c.HasService(service) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s may change only %s, not the service %q", c.Principal, strings.Join(c.Services, ", "), service).
		WithObject(core.KindService, service).
		WithHint("an administrator can give you a token that names it: instar token create NAME -role deployer -service %s", service)
}

// Plan implements Operations. It refuses what Apply would refuse.
func (g guard) Plan(ctx context.Context, meta core.Meta, set core.Set) (core.Plan, error) {
	if err := g.checkSet(ctx, set); err != nil {
		return core.Plan{}, err
	}
	return g.Operations.Plan(ctx, meta, set)
}

// checkCertificates checks the certificate files in routes. They are on the traffic nodes and contain private keys. A deployer may use only
// files that an earlier revision of the service has used, so an operator decides which. No role may use the node's own key.
func (g guard) checkCertificates(ctx context.Context, set core.Set) error {
	caller := identity.CallerOf(ctx)
	for i := range set.Services {
		service := &set.Services[i]
		for _, route := range service.Spec.Routes {
			if route.TLS == nil {
				continue
			}
			for _, path := range []string{route.TLS.Certificate, route.TLS.Key} {
				if path == "" { // instar obtains the certificate
					continue
				}
				if isWithin(g.dataDir, path) {
					return core.Errorf(core.CodeInvalid, "route %q: %s is in instard's data directory, which routes must not use", route.Name, path).
						WithObject(core.KindService, service.Name)
				}
				if caller.Role == core.AccessDeployer && !g.hasUsed(service.Name, path) {
					return core.Errorf(core.CodeDenied, "%s may not choose the certificate file %s of route %q: no revision of the service %q has used it",
						caller.Principal, path, route.Name, service.Name).WithObject(core.KindService, service.Name).
						WithHint("after an operator or an administrator has applied the service with it once, your token can, too")
				}
			}
		}
	}
	return nil
}

// hasUsed reports whether a route of any revision of a service uses a file.
func (g guard) hasUsed(service, path string) bool {
	for _, revision := range state.Revisions.By(g.state.View(), state.ByService, service) {
		for _, route := range revision.Spec.Routes {
			if route.TLS != nil && (route.TLS.Certificate == path || route.TLS.Key == path) {
				return true
			}
		}
	}
	return false
}

// isWithin reports whether a path is in a directory, also through links and mounts.
func isWithin(dir, path string) bool {
	top, err := os.Stat(dir)
	if dir == "" || err != nil {
		return false
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	for path = filepath.Clean(path); ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(top, info) {
			return true
		}
		if path == filepath.Dir(path) {
			return false
		}
	}
}
