package advisories

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

type advisoriesInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
	Body struct {
		Document core.Digest   `json:"document,omitempty" doc:"Digest of the uploaded file"`
		Location string        `json:"location,omitempty" maxLength:"2048" doc:"Or a URL"`
		Interval core.Duration `json:"interval,omitempty" doc:"How often the URL is read again; 0: never"`
	}
}

type removeInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

// Routes returns the operations of the API on sets of advisories.
func (l *Library) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-advisories", Path: "GET /v1/advisories",
			Summary: "Sets of advisories, and when they were last matched",
			Roles:   route.Everyone, Scope: route.NoService,
			Shows: []core.Kind{core.KindAdvisories, core.KindMatching},
		}, l.list),
		route.Write(route.Operation{
			ID: "import-advisories", Path: "PUT /v1/advisories/{name}",
			Summary: "Import advisories from an uploaded file or a URL; they replace those of the same name",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbAdvisoriesImport,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *advisoriesInput) (core.AdvisorySource, error) {
			return l.Import(ctx, meta, core.AdvisorySource{
				Name: in.Name, Digest: in.Body.Document, Location: in.Body.Location, Interval: in.Body.Interval,
			})
		}),
		route.Write(route.Operation{
			ID: "remove-advisories", Path: "DELETE /v1/advisories/{name}",
			Summary: "Delete a set of advisories",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbAdvisoriesRemove,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *removeInput) (core.Receipt, error) {
			return l.Remove(ctx, meta, in.Name)
		}),
	}
}

func (l *Library) list(context.Context, *struct{}) (core.AdvisoriesView, error) {
	v := l.State.View()
	out := core.AdvisoriesView{Items: []core.AdvisorySource{}}
	for _, source := range state.Advisories.All(v) {
		out.Items = append(out.Items, source)
	}
	out.Matching, _ = state.Matchings.Get(v, core.MatchingObject)
	out.Missing, out.Bills = sbom.Missing(v)
	return out, nil
}
