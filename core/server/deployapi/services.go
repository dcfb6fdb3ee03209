package deployapi

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// ServiceCommands are the commands on one service.
type ServiceCommands interface {
	Rollback(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error)
	Scale(ctx context.Context, meta core.Meta, service string, count int) (core.Applied, error)
	Restart(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	SetMaintenance(ctx context.Context, meta core.Meta, service string, on bool) (core.Applied, error)
	Retire(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	Delete(ctx context.Context, meta core.Meta, service string) (core.Applied, error)
	DeleteAll(ctx context.Context, meta core.Meta, services []string) (core.Applied, error)
}

// DataRestorer rolls a service back together with the data of its volumes.
type DataRestorer interface {
	RollbackWithData(ctx context.Context, meta core.Meta, service string, to int) (core.Applied, error)
}

// Services has the operations on services, their revisions and their config objects.
type Services struct {
	State    *state.State
	Views    Views
	Commands ServiceCommands
	Volumes  DataRestorer
}

type configInput struct {
	ID string `path:"id" maxLength:"255" doc:"name@sha256:…"`
	route.AtInput
}

type revisionInput struct {
	route.ServiceInput
	Number int `path:"number" minimum:"1"`
	route.AtInput
}

type showServiceInput struct {
	route.ServiceInput
	route.AtInput
}

type diffInput struct {
	route.ServiceInput
	From int `query:"from" minimum:"0" doc:"A revision number; 0: the one before to"`
	To   int `query:"to" minimum:"0" doc:"A revision number; 0: the desired one"`
}

// RevisionDiff has the differences between two revisions.
type RevisionDiff struct {
	Service string      `json:"service"`
	From    int         `json:"from"`
	To      int         `json:"to"`
	Changes []core.Diff `json:"changes"`
}

type rollbackInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		To          int  `json:"to,omitempty" minimum:"0" doc:"A revision number; 0: the one before"`
		RestoreData bool `json:"restore_data,omitempty" doc:"Bring back the data that the revision has left, too"`
	}
}

type scaleInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		Count int `json:"count" minimum:"0" maximum:"100000"`
	}
}

type maintenancePageInput struct {
	route.WriteInput
	route.ServiceInput
	Body struct {
		On bool `json:"on" doc:"Whether the HTTP routes of the service answer with their maintenance page"`
	}
}

type changeServiceInput struct {
	route.WriteInput
	route.ServiceInput
}

type deleteServicesInput struct {
	route.WriteInput
	Body struct {
		Services []string `json:"services" minItems:"1" maxItems:"1000"`
	}
}

// Routes returns the operations.
func (h Services) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-services", Path: "GET /v1/services",
			Summary: "Services with their state",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.listServices),
		route.JSON(route.Operation{
			ID: "show-service", Path: "GET /v1/services/{service}",
			Summary: "One service with its state",
			Roles:   route.Everyone, Scope: route.PathService,
			Shows: []core.Kind{core.KindService, core.KindScaling, core.KindDecision, core.KindPatching},
		}, h.showService),
		route.JSON(route.Operation{
			ID: "show-ensemble", Path: "GET /v1/ensembles/{service}",
			Summary: "One ensemble with its members",
			Roles:   route.Everyone, Scope: route.PathService, Ensembles: true,
		}, h.showEnsemble),
		route.JSON(route.Operation{
			ID: "list-revisions", Path: "GET /v1/services/{service}/revisions",
			Summary: "Revisions, newest first",
			Roles:   route.Everyone, Scope: route.PathService,
		}, h.listRevisions),
		route.JSON(route.Operation{
			ID: "show-revision", Path: "GET /v1/services/{service}/revisions/{number}",
			Summary: "One revision",
			Roles:   route.Everyone, Scope: route.PathService,
			Shows: []core.Kind{core.KindRevision, core.KindSignatures},
		}, func(ctx context.Context, in *revisionInput) (core.Revision, error) {
			return route.Find(ctx, state.Revisions, core.RevisionID(in.Service, in.Number), in.At)
		}),
		route.JSON(route.Operation{
			ID: "diff-revisions", Path: "GET /v1/services/{service}/diff",
			Summary: "Differences between two revisions",
			Roles:   route.Everyone, Scope: route.PathService,
		}, h.diff),
		route.JSON(route.Operation{
			ID: "export-service", Path: "GET /v1/services/{service}/export",
			Summary: "The declaration of a service as HCL",
			Roles:   route.Everyone, Scope: route.PathService, Ensembles: true,
		}, h.export),
		route.JSON(route.Operation{
			ID: "show-config", Path: "GET /v1/configs/{id}",
			Summary: "One config object",
			Roles:   route.Everyone, Scope: route.PathStored(state.Configs, "id", mountsConfig),
			Shows: []core.Kind{core.KindConfig},
		}, func(ctx context.Context, in *configInput) (core.Config, error) {
			return route.Find(ctx, state.Configs, in.ID, in.At)
		}),
		route.Write(route.Operation{
			ID: "rollback-service", Path: "POST /v1/services/{service}/rollback",
			Summary: "Roll back to an earlier revision",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceRollback, Ensembles: true,
		}, h.rollback),
		route.Write(route.Operation{
			ID: "scale-service", Path: "POST /v1/services/{service}/scale",
			Summary: "Change the number of instances",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceScale, Ensembles: true,
		}, func(ctx context.Context, meta core.Meta, in *scaleInput) (core.Applied, error) {
			return h.Commands.Scale(ctx, meta, in.Service, in.Body.Count)
		}),
		route.Write(route.Operation{
			ID: "restart-service", Path: "POST /v1/services/{service}/restart",
			Summary: "Replace every instance by a new one of its revision",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceRestart, Ensembles: true,
		}, func(ctx context.Context, meta core.Meta, in *changeServiceInput) (core.Applied, error) {
			return h.Commands.Restart(ctx, meta, in.Service)
		}),
		route.Write(route.Operation{
			ID: "retire-service", Path: "POST /v1/services/{service}/retire",
			Summary: "End the warm revision before its time",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceRetire,
		}, func(ctx context.Context, meta core.Meta, in *changeServiceInput) (core.Applied, error) {
			return h.Commands.Retire(ctx, meta, in.Service)
		}),
		route.Write(route.Operation{
			ID: "set-service-maintenance", Path: "POST /v1/services/{service}/maintenance",
			Summary: "Switch the maintenance page on or off",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceMaintenance,
		}, func(ctx context.Context, meta core.Meta, in *maintenancePageInput) (core.Applied, error) {
			return h.Commands.SetMaintenance(ctx, meta, in.Service, in.Body.On)
		}),
		route.Write(route.Operation{
			ID: "delete-service", Path: "DELETE /v1/services/{service}",
			Summary: "Drain and remove a service",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbServiceDelete, Ensembles: true,
		}, func(ctx context.Context, meta core.Meta, in *changeServiceInput) (core.Applied, error) {
			return h.Commands.Delete(ctx, meta, in.Service)
		}),
		route.Write(route.Operation{
			ID: "delete-services", Path: "POST /v1/delete-services",
			Summary: "Drain and remove several services together",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceDelete,
		}, func(ctx context.Context, meta core.Meta, in *deleteServicesInput) (core.Applied, error) {
			return h.Commands.DeleteAll(ctx, meta, in.Body.Services)
		}),
	}
}

// mountsConfig reports whether a revision of the caller's services mounts a config object.
func mountsConfig(r route.Reader, c *core.Config) bool {
	return r.HasRevision(func(s *core.Spec) bool {
		return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return m.Config == c.Name && m.Digest == c.Digest })
	})
}

func (h Services) rollback(ctx context.Context, meta core.Meta, in *rollbackInput) (core.Applied, error) {
	if in.Body.RestoreData {
		return h.Volumes.RollbackWithData(ctx, meta, in.Service, in.Body.To)
	}
	return h.Commands.Rollback(ctx, meta, in.Service, in.Body.To)
}

func (h Services) listServices(ctx context.Context, in *route.ListInput) (core.Page[core.ServiceView], error) {
	v := h.State.View()
	view := func(svc core.Service) core.ServiceView { return h.Views.Service(v, svc) }
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Services.All(v), view)), nil
}

// listRevisions returns all revisions in one page.
func (h Services) listRevisions(_ context.Context, in *route.ServiceInput) (core.Page[core.Revision], error) {
	v := h.State.View()
	out := core.Page[core.Revision]{Seq: v.Seq()}
	_, err := state.Services.Find(v, in.Service)
	if err != nil {
		return out, err
	}
	for _, revision := range state.Revisions.By(v, state.ByService, in.Service) {
		out.Items = append(out.Items, revision)
	}
	slices.SortFunc(out.Items, func(a, b core.Revision) int { return b.Number - a.Number })
	return out, nil
}

func (h Services) showService(ctx context.Context, in *showServiceInput) (core.ServiceView, error) {
	if in.At != 0 {
		stored, err := route.Find(ctx, state.Services, in.Service, in.At)
		if err != nil {
			return core.ServiceView{}, err
		}
		return core.ServiceView{Service: stored}, nil
	}
	v := h.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return core.ServiceView{}, err
	}
	return h.Views.Service(v, svc), nil
}

func (h Services) diff(_ context.Context, in *diffInput) (RevisionDiff, error) {
	v := h.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return RevisionDiff{}, err
	}
	to := in.To
	if to == 0 {
		to = svc.Revision
	}
	from := in.From
	if from == 0 {
		from = min(to-1, svc.Revisions)
		for from > 0 && state.Revisions.Seq(v, core.RevisionID(in.Service, from)) == 0 { // old ones are deleted
			from--
		}
	}
	newer, err := state.Revisions.Find(v, core.RevisionID(in.Service, to))
	if err != nil {
		return RevisionDiff{}, err
	}
	var older core.Revision
	if from > 0 {
		older, err = state.Revisions.Find(v, core.RevisionID(in.Service, from))
		if err != nil {
			return RevisionDiff{}, err
		}
	}
	sensitive := spec.Sensitive(schemas{v}, &older.Spec, &newer.Spec)
	changes := spec.Diff(&older.Spec, &newer.Spec, sensitive)
	spec.AddConfigTexts(changes, func(id string) (core.Config, bool) { return state.Configs.Get(v, id) })
	return RevisionDiff{Service: in.Service, From: from, To: to, Changes: changes}, nil
}

// schemas reads driver descriptions from a view.
type schemas struct{ view *state.View }

// Driver implements spec.Schemas.
func (s schemas) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	return state.DriverOf(s.view, kind, name)
}
