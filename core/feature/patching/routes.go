package patching

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// PatchInput names a patch.
type PatchInput struct {
	Patch string `path:"patch" maxLength:"64" doc:"Its id"`
}

type startPatchInput struct {
	route.WriteInput
	Body core.PatchRequest
}

type changePatchInput struct {
	route.WriteInput
	PatchInput
}

type runPatchInput struct {
	route.WriteInput
	PatchInput
	AnyTime   bool `query:"any_time" doc:"Also outside of the windows that services declare"`
	Interrupt bool `query:"interrupt" doc:"Also nodes that a route or the data of a service depends on alone"`
	AtOnce    int  `query:"at_once" minimum:"0" maximum:"1000" doc:"How many services are rolled out at a time, at most; 0: as planned"`
}

// patchRoutes returns the operations on patches.
func (f *Feature) patchRoutes() []route.Route {
	own := route.PathStored(state.Patches, "patch", route.Reader.ReadsPatch)
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-patchings", Path: "GET /v1/patchings",
			Summary: "Services with automatic patching",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, func(ctx context.Context, in *route.ListInput) (core.Page[core.Patching], error) {
			v := f.State.View()
			return route.Page(ctx, *in, v.Seq(), state.Patchings.All(v)), nil
		}),
		route.JSON(route.Operation{
			ID: "list-patches", Path: "GET /v1/patches",
			Summary: "Planned, running and finished patches",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, func(ctx context.Context, in *route.ListInput) (core.Page[core.Patch], error) {
			v := f.State.View()
			return route.Page(ctx, *in, v.Seq(), state.Patches.All(v)), nil
		}),
		route.JSON(route.Operation{
			ID: "show-patch", Path: "GET /v1/patches/{patch}",
			Summary: "One patch with its progress",
			Roles:   route.Everyone, Scope: own, Shows: []core.Kind{core.KindPatch},
		}, func(_ context.Context, in *PatchInput) (core.Patch, error) {
			return state.Patches.Find(f.State.View(), in.Patch)
		}),
		route.Write(route.Operation{
			ID: "start-patch", Path: "POST /v1/patches",
			Summary: "Find and scan replacements of vulnerable artifacts, and roll them out if run is set",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbPatchStart,
		}, func(ctx context.Context, meta core.Meta, in *startPatchInput) (core.Patch, error) {
			return f.Start(ctx, meta, in.Body)
		}),
		route.Write(route.Operation{
			ID: "run-patch", Path: "POST /v1/patches/{patch}/run",
			Summary: "Roll out a planned patch",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbPatchRun,
		}, func(ctx context.Context, meta core.Meta, in *runPatchInput) (core.Patch, error) {
			options := core.PatchOptions{AnyTime: in.AnyTime, Interrupt: in.Interrupt, AtOnce: in.AtOnce}
			return f.Run(ctx, meta, in.Patch, options)
		}),
		route.Write(route.Operation{
			ID: "cancel-patch", Path: "DELETE /v1/patches/{patch}",
			Summary: "Cancel a patch; rollouts in progress continue",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbPatchCancel,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *changePatchInput) (core.Patch, error) {
			return f.Cancel(ctx, meta, in.Patch)
		}),
	}
}

type vulnerabilitiesInput struct {
	Service       string `query:"service" maxLength:"63" doc:"Only of this service"`
	Vulnerability string `query:"vulnerability" maxLength:"100" doc:"Only this one, by any of its ids"`
}

type decideInput struct {
	route.WriteInput
	Body struct {
		Vulnerability string            `json:"vulnerability" maxLength:"100" doc:"Any of its ids"`
		Status        core.TriageStatus `json:"status" enum:"accepted,not_affected"`
		Service       string            `json:"service,omitempty" maxLength:"63" doc:"Empty: all services"`
		Package       string            `json:"package,omitempty" maxLength:"512" doc:"Empty: all packages"`
		Until         time.Time         `json:"until,omitempty" doc:"Required for accepted"`
	}
}

type deadlinesInput struct {
	route.WriteInput
	Body core.PatchDeadlines
}

type reopenInput struct {
	route.WriteInput
	Vulnerability string `path:"vulnerability" maxLength:"100" doc:"Any of its ids"`
	Service       string `query:"service" maxLength:"63" doc:"Only decisions about this service"`
	Package       string `query:"package" maxLength:"512" doc:"Only decisions about this package"`
}

// vulnerabilityRoutes returns the operations on vulnerabilities, and on the decisions about them.
func (f *Feature) vulnerabilityRoutes() []route.Route {
	triagers := route.Admins.Or(core.PermissionTriage)
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-vulnerabilities", Path: "GET /v1/vulnerabilities",
			Summary: "Vulnerabilities of running services, and what is unknown",
			Roles:   route.Everyone, Scope: route.EachItem,
			Shows: []core.Kind{core.KindAssessment, core.KindDeadlines},
		}, f.listVulnerabilities),
		route.JSON(route.Operation{
			ID: "list-blocked", Path: "GET /v1/blocked-artifacts",
			Summary: "Vulnerable artifacts that patches have replaced",
			Roles:   route.Everyone, Scope: route.WholeCluster, Shows: []core.Kind{core.KindBlocked},
		}, func(ctx context.Context, in *route.ListInput) (core.Page[core.BlockedArtifact], error) {
			v := f.State.View()
			return route.Page(ctx, *in, v.Seq(), state.Blocked.All(v)), nil
		}),
		route.Write(route.Operation{
			ID: "put-deadlines", Path: "PUT /v1/patch-deadlines",
			Summary: "Set the deadlines for patching vulnerabilities, by severity",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbVulnerabilityDeadlines,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *deadlinesInput) (core.Receipt, error) {
			return f.SetDeadlines(ctx, meta, in.Body)
		}),
		route.JSON(route.Operation{
			ID: "list-triage", Path: "GET /v1/triage",
			Summary: "Valid decisions about vulnerabilities",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindTriage},
		}, f.listDecisions),
		route.Write(route.Operation{
			ID: "triage", Path: "POST /v1/triage",
			Summary: "Accept a vulnerability for a while, or mark services as not affected; Instar-Reason is required",
			Roles:   triagers, Scope: route.InRequest, Verb: core.VerbVulnerabilityAccept,
			DuringRecovery: true,
		}, f.triage),
		route.Write(route.Operation{
			ID: "reopen-vulnerability", Path: "DELETE /v1/triage/{vulnerability}",
			Summary: "Delete decisions about a vulnerability",
			Roles:   triagers, Scope: route.InRequest, Verb: core.VerbVulnerabilityReopen,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *reopenInput) (core.Reopened, error) {
			return f.Reopen(ctx, meta, in.Vulnerability, in.Service, in.Package)
		}),
	}
}

func (f *Feature) listVulnerabilities(ctx context.Context, in *vulnerabilitiesInput) (core.Vulnerabilities, error) {
	v := f.State.View()
	if in.Service != "" {
		_, err := state.Services.Find(v, in.Service)
		if err != nil {
			return core.Vulnerabilities{}, err
		}
	}
	filter := vulnerabilities.Filter{Service: in.Service, ID: in.Vulnerability}
	caller := route.ReaderOf(ctx)
	if caller.LimitReads {
		filter.Only = caller.MayRead
	}
	return vulnerabilities.View(v, filter, f.Now()), nil
}

func (f *Feature) listDecisions(ctx context.Context, in *route.ListInput) (core.Page[core.Triage], error) {
	v, now := f.State.View(), f.Now()
	isValid := func(t core.Triage) bool { return vulnerabilities.Lasts(&t, now) }
	return route.Page(ctx, *in, v.Seq(), route.Filter(state.Triages.All(v), isValid)), nil
}

func (f *Feature) triage(ctx context.Context, meta core.Meta, in *decideInput) (core.TriageMade, error) {
	b := &in.Body
	if b.Status == core.TriageNotAffected {
		meta = meta.WithVerb(core.VerbVulnerabilityExclude)
	}
	return f.Decide(ctx, meta, core.Triage{
		Vulnerability: b.Vulnerability, Status: b.Status, Service: b.Service, Package: b.Package, Until: b.Until,
	})
}
