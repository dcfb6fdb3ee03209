package route

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Reader is the caller of a request, and decides what it may read. A token with limited reads gets only what is known
// to belong to its services, so a new type of answers or a new kind of objects is hidden from it until it is named
// here.
type Reader struct {
	identity.Caller
	request *Request
}

// ReaderOf returns the caller of a request.
func ReaderOf(ctx context.Context) Reader {
	return Reader{Caller: identity.CallerOf(ctx), request: RequestOf(ctx)}
}

// View returns the current state.
func (r Reader) View() *state.View { return r.request.State.View() }

// SeesPast reports whether the caller may see who has changed something, when and why, and earlier versions of objects.
func (r Reader) SeesPast() bool { return LogReaders.Allows(r.Role) }

// SeesOutput reports whether the caller may see the output of instances.
func (r Reader) SeesOutput() bool { return OutputReaders.Allows(r.Role) }

// ServiceList lists the services of the caller's token, for a message.
func (r Reader) ServiceList() string { return strings.Join(r.Services, ", ") }

// ReadsAny reports whether the caller may read one of the services.
func (r Reader) ReadsAny(services []string) bool { return slices.ContainsFunc(services, r.MayRead) }

// ReadsAll reports whether there are services, and the caller may read all of them.
func (r Reader) ReadsAll(services []string) bool {
	return len(services) > 0 && !slices.ContainsFunc(services, func(service string) bool { return !r.MayRead(service) })
}

// CheckRead refuses services that the caller may not read. An empty name is no service.
func (r Reader) CheckRead(services ...string) error {
	for _, service := range services {
		if service != "" && !r.MayRead(service) {
			return r.ErrNotOwn(core.KindService, service)
		}
	}
	return nil
}

// ErrNotOwn returns the refusal of an object that belongs to other services.
func (r Reader) ErrNotOwn(kind core.Kind, id string) error {
	return core.Errorf(core.CodeDenied, "%s may read only what belongs to %s, not the %s %q",
		r.Principal, r.ServiceList(), kind, id).
		WithObject(kind, id).WithHint("an administrator can give you a token with more services: %s",
		core.Command("token create", "-h"))
}

// HasRevision reports whether any revision of the caller's services passes a test.
func (r Reader) HasRevision(passes func(*core.Spec) bool) bool {
	v := r.View()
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

// ReadsRoute reports whether one of the routes belongs to the caller's services.
func (r Reader) ReadsRoute(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		route, _ := state.Routes.Get(r.View(), name)
		return r.MayRead(route.Service)
	})
}

// ReadsPatch reports whether the caller may read all services of a patch.
func (r Reader) ReadsPatch(p *core.Patch) bool {
	var services []string
	for i := range p.Steps {
		services = append(services, p.Steps[i].Service)
	}
	return r.ReadsAll(services)
}

// Narrow reports whether the caller may read an item of a list, and removes the parts about other services. item is a
// pointer.
func (r Reader) Narrow(item any) bool {
	if !r.LimitReads {
		return true
	}
	switch v := item.(type) {
	case *core.Node, *core.NodeView, *core.DriverView, *core.AddressView:
		return true
	case *StoredObject: // it needs ReadsStored, with its kind
		return true
	case *core.EnvironmentView:
		return r.ReadsAll(v.Environment.Services)
	case *core.Patch:
		return r.ReadsPatch(v)
	case *core.HostCertificateView:
		return r.ReadsRoute(v.Routes...)
	case *core.SecretView:
		return r.ReadsAny(v.Secret.Services)
	case *core.Risk:
		return r.readsRisk(v)
	case *core.Triage:
		return v.Service == "" || r.MayRead(v.Service)
	case *core.BillView:
		v.Services = only(v.Services, func(service *string) bool { return r.MayRead(*service) })
		return len(v.Services) > 0
	case *core.PolicyView:
		v.Violations, v.Exceptions, v.Refusals = Readable(r, v.Violations), Readable(r, v.Exceptions), Readable(r, v.Refusals)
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

// readsRisk reports whether a risk is about one of the caller's services, or about a certificate of theirs.
func (r Reader) readsRisk(risk *core.Risk) bool {
	if risk.Host != "" {
		return r.ReadsRoute(state.CertificateRoutes(r.View(), risk.Host)...)
	}
	return risk.Service != "" && r.MayRead(risk.Service)
}

// Readable returns the items that a caller may read.
func Readable[T any](r Reader, items []T) []T {
	if !r.LimitReads {
		return items
	}
	return only(items, func(item *T) bool { return r.Narrow(item) })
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
