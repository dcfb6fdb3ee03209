package server

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// reader decides what a caller may read. A token with limited reads gets only what is known to belong to its services, so a new type of
// answers or a new kind of objects is hidden from it until it is named here.
type reader struct {
	identity.Caller
	state *state.State
}

func readerOf(ctx context.Context) reader {
	return reader{Caller: identity.CallerOf(ctx), state: requestOf(ctx).state}
}

// Resolve implements huma.Resolver. It notes the caller, for page.
func (in *ListInput) Resolve(ctx huma.Context) []error {
	in.reader = readerOf(ctx.Context())
	return nil
}

func (r reader) readsAny(services []string) bool { return slices.ContainsFunc(services, r.MayRead) }

func (r reader) readsAll(services []string) bool {
	return len(services) > 0 && !slices.ContainsFunc(services, func(service string) bool { return !r.MayRead(service) })
}

// checkRead refuses services that the caller may not read. An empty name is no service.
func (r reader) checkRead(services ...string) error {
	for _, service := range services {
		if service != "" && !r.MayRead(service) {
			return r.errNotOwn(core.KindService, service)
		}
	}
	return nil
}

func (r reader) errNotOwn(kind core.Kind, id string) error {
	return core.Errorf(core.CodeDenied, "%s may read only what belongs to %s, not the %s %q", r.Principal, servicesOf(r.Caller), kind, id).
		WithObject(kind, id).WithHint("an administrator can give you a token with more services: instar token create -h")
}

// checkPath refuses the object in a request's path, unless it belongs to the caller's services.
func (r reader) checkPath(request *http.Request) error {
	v, path := r.state.View(), request.PathValue
	switch {
	case path("instance") != "":
		return checkStored(r, core.KindInstance, state.Instances, path("instance"), func(i core.Instance) bool { return r.MayRead(i.Service) })
	case path("route") != "":
		return checkStored(r, core.KindRoute, state.Routes, path("route"), func(x core.Route) bool { return r.MayRead(x.Service) })
	case path("secret") != "":
		return checkStored(r, core.KindSecret, state.Secrets, path("secret"), func(s core.Secret) bool { return r.readsAny(s.Services) })
	case path("patch") != "":
		return checkStored(r, core.KindPatch, state.Patches, path("patch"), func(p core.Patch) bool { return r.readsPatch(&p) })
	case path("environment") != "":
		isOwn := func(e core.Environment) bool { return r.readsAll(e.Services) }
		return checkStored(r, core.KindEnvironment, state.Environments, path("environment"), isOwn)
	case path("host") != "":
		isOwn := func(c core.HostCertificate) bool { return r.readsRoute(state.CertificateRoutes(v, c.Host)...) }
		return checkStored(r, core.KindCertificate, state.Certificates, path("host"), isOwn)
	case strings.HasPrefix(request.URL.Path, "/v1/configs/"):
		return checkStored(r, core.KindConfig, state.Configs, path("id"), func(c core.Config) bool { return r.hasRevision(mounts(&c)) })
	case strings.HasPrefix(request.URL.Path, "/v1/bills/"):
		revision, _ := strconv.Atoi(request.URL.Query().Get("revision")) // the operation refuses an invalid number
		return r.checkBill(path("name"), revision)
	}
	return r.errNotOwn("path", request.URL.Path)
}

// checkStored refuses an object that does not exist, or that is not the caller's.
func checkStored[T any](r reader, kind core.Kind, table state.Table[T], id string, isOwn func(T) bool) error {
	object, err := table.Find(r.state.View(), id)
	if err == nil && !isOwn(object) {
		return r.errNotOwn(kind, id)
	}
	return err
}

// checkBill refuses the bill of an artifact that no revision of the caller's services has.
func (r reader) checkBill(name string, revision int) error {
	v := r.state.View()
	if state.Services.Seq(v, name) != 0 {
		return r.checkRead(name)
	}
	driver, artifact, err := sbom.Find(v, name, revision)
	runs := func(s *core.Spec) bool { return s.Compute.Driver == driver && s.Artifact.Digest == artifact.Digest }
	if err == nil && !r.hasRevision(runs) {
		return r.errNotOwn(core.KindBill, name)
	}
	return err
}

// mounts returns a test for specs that mount a config.
func mounts(c *core.Config) func(*core.Spec) bool {
	return func(s *core.Spec) bool {
		return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return m.Config == c.Name && m.Digest == c.Digest })
	}
}

// hasRevision reports whether any revision of the caller's services passes a test.
func (r reader) hasRevision(passes func(*core.Spec) bool) bool {
	v := r.state.View()
	for service := range state.Services.All(v) {
		if !r.MayRead(service) {
			continue
		}
		for _, revision := range state.Revisions.By(v, state.ByService, service) {
			if passes(&revision.Spec) {
				return true
			}
		}
	}
	return false
}

// readsRoute reports whether one of the routes belongs to the caller's services.
func (r reader) readsRoute(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		route, _ := state.Routes.Get(r.state.View(), name)
		return r.MayRead(route.Service)
	})
}

func (r reader) readsPatch(p *core.Patch) bool {
	var services []string
	for i := range p.Steps {
		services = append(services, p.Steps[i].Service)
	}
	return r.readsAll(services)
}

// narrow reports whether the caller may read an item of a list, and removes the parts about other services. item is a pointer.
func (r reader) narrow(item any) bool {
	if !r.LimitReads {
		return true
	}
	switch v := item.(type) {
	case *core.Node, *core.NodeView, *core.DriverView, *StoredObject: // listObjects checks the last one, as it knows the kind
		return true
	case *core.EnvironmentView:
		return r.readsAll(v.Environment.Services)
	case *core.Patch:
		return r.readsPatch(v)
	case *core.HostCertificateView:
		return r.readsRoute(v.Routes...)
	case *core.SecretView:
		return r.readsAny(v.Secret.Services)
	case *core.Risk:
		return r.readsRisk(v)
	case *core.Triage:
		return v.Service == "" || r.MayRead(v.Service)
	case *core.BillView:
		v.Services = only(v.Services, func(service *string) bool { return r.MayRead(*service) })
		return len(v.Services) > 0
	case *core.PolicyView:
		v.Violations, v.Exceptions, v.Refusals = readable(r, v.Violations), readable(r, v.Exceptions), readable(r, v.Refusals)
		return true
	}
	return r.MayRead(serviceOfItem(item))
}

// serviceOfItem returns the service to which an item belongs; empty: not known. item is a pointer.
func serviceOfItem(item any) string {
	switch v := item.(type) {
	case *core.ServiceView:
		return v.Service.Name
	case *core.RolloutView:
		return v.Rollout.Service
	case *core.InstanceView:
		return v.Instance.Service
	case *core.RouteView:
		return v.Route.Service
	case *core.VolumeView:
		return v.Volume.Service
	}
	data, err := json.Marshal(item)
	if err != nil {
		return ""
	}
	return serviceField(data)
}

// serviceField returns the field "service" of an object in JSON; empty: it has none.
func serviceField(data []byte) string {
	var object struct {
		Service string `json:"service"`
	}
	if json.Unmarshal(data, &object) != nil {
		return ""
	}
	return object.Service
}

// The beginnings of the messages of risks that are about one service, and about the certificate of one host.
var (
	riskOfService     = regexp.MustCompile(`^(?:service|volume|(?:route|task) \S+ of service|policy \S+ prevents service) "?([^ :/"]+)`)
	riskOfCertificate = regexp.MustCompile(`^(?:no|the) certificate for (\S+)`)
)

// readsRisk reports whether a risk is about one of the caller's services, or about a certificate of theirs.
func (r reader) readsRisk(risk *core.Risk) bool {
	if found := riskOfCertificate.FindStringSubmatch(risk.Message); found != nil {
		return r.readsRoute(state.CertificateRoutes(r.state.View(), found[1])...)
	}
	found := riskOfService.FindStringSubmatch(risk.Message)
	return len(found) > 1 && r.MayRead(found[1])
}

// readable returns the items that a caller may read.
func readable[T any](r reader, items []T) []T {
	if !r.LimitReads {
		return items
	}
	return only(items, func(item *T) bool { return r.narrow(item) })
}

// only returns copies of the items that pass a test, which may change them.
func only[T any](items []T, passes func(*T) bool) []T {
	out := []T{}
	for _, item := range items {
		if passes(&item) {
			out = append(out, item)
		}
	}
	return out
}

// readsStored reports whether the caller may read an object as the log has it.
func (r reader) readsStored(kind core.Kind, id string, value []byte) bool {
	switch scope := scopes[cmp.Or(shownBy[kind], "list-records")]; {
	case !r.LimitReads, scope == noService, kind == core.KindPolicy:
		return true
	case scope == wholeCluster:
		return false
	case kind == core.KindService:
		return r.MayRead(id)
	case kind == core.KindRouteStatus:
		var status core.RouteStatus
		return json.Unmarshal(value, &status) == nil && r.readsRoute(status.Route)
	}
	return r.MayRead(serviceField(value))
}
