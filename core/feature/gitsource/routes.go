package gitsource

import (
	"cmp"
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// maxWebhookBody limits what an anonymous caller can make a node read, in bytes.
const maxWebhookBody = 2 << 20

type showSourceInput struct {
	Name string `path:"name" maxLength:"63"`
}

type sourceInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

type sourceSpecInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
	Body core.SourceSpec
}

type webhookInput struct {
	Name       string `path:"name" maxLength:"63"`
	GitHub     string `header:"X-Hub-Signature-256"`
	Gitea      string `header:"X-Gitea-Signature"`
	GitLab     string `header:"X-Gitlab-Token"`
	ID         string `header:"Webhook-Id"`
	Timestamp  string `header:"Webhook-Timestamp"`
	Signatures string `header:"Webhook-Signature"`
	RawBody    []byte
}

// Routes returns the operations on sources. Only administrators declare one: it is a principal like a token, and sends
// secrets to its URL.
func (f *Feature) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-sources", Path: "GET /v1/sources",
			Summary: "Git sources, with their commits and errors",
			Roles:   route.Everyone, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindSource, core.KindSourceStatus},
		}, f.listSources),
		route.JSON(route.Operation{
			ID: "show-source", Path: "GET /v1/sources/{name}",
			Summary: "A Git source",
			Roles:   route.Everyone, Scope: route.WholeCluster,
		}, f.showSource),
		route.JSON(route.Operation{
			ID: "plan-source", Path: "POST /v1/sources/{name}/plan",
			Summary: "Changes that declaring a source would make",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: route.NoRecord,
		}, func(ctx context.Context, in *sourceSpecInput) (core.SourcePlan, error) {
			return f.PlanSource(ctx, core.DeclaredSource{Name: in.Name, Spec: in.Body})
		}),
		route.Write(route.Operation{
			ID: "put-source", Path: "PUT /v1/sources/{name}",
			Summary: "Follow a branch of a Git repository",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSourcePut,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *sourceSpecInput) (core.Receipt, error) {
			return f.PutSource(ctx, meta, core.DeclaredSource{Name: in.Name, Spec: in.Body})
		}),
		route.Write(route.Operation{
			ID: "delete-source", Path: "DELETE /v1/sources/{name}",
			Summary: "Delete a source; its services keep running",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSourceDelete,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *sourceInput) (core.Receipt, error) {
			return f.DeleteSource(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "sync-source", Path: "POST /v1/sources/{name}/sync",
			Summary: "Apply the branch now, also if its commit was applied before",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSourceSync,
		}, func(ctx context.Context, meta core.Meta, in *sourceInput) (core.Receipt, error) {
			return f.SyncSource(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "pause-source", Path: "POST /v1/sources/{name}/pause",
			Summary: "Stop applying the branch",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSourcePause,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *sourceInput) (core.Receipt, error) {
			return f.PauseSource(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "resume-source", Path: "POST /v1/sources/{name}/resume",
			Summary: "Apply the branch again",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSourceResume,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *sourceInput) (core.Receipt, error) {
			return f.ResumeSource(ctx, meta, in.Name)
		}),
		route.Raw(route.Operation{
			ID: "source-webhook", Path: "POST /v1/sources/{name}/webhook",
			Summary: "Poll the repository now; the source's webhook secret authenticates the caller",
			Roles:   route.Public, Scope: route.NoService, Verb: route.NoRecord,
			MaxBody: maxWebhookBody, Status: http.StatusAccepted,
		}, f.receiveWebhook),
	}
}

func (f *Feature) listSources(ctx context.Context, in *route.ListInput) (core.Page[core.SourceView], error) {
	v := f.State.View()
	view := func(source core.Source) core.SourceView { return state.SourceView(v, source) }
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Sources.All(v), view)), nil
}

func (f *Feature) showSource(_ context.Context, in *showSourceInput) (core.SourceView, error) {
	v := f.State.View()
	source, err := state.Sources.Find(v, in.Name)
	if err != nil {
		return core.SourceView{}, err
	}
	return state.SourceView(v, source), nil
}

func (f *Feature) receiveWebhook(ctx context.Context, in *webhookInput) (*struct{}, error) {
	return nil, f.Notify(ctx, in.Name, forge.Webhook{
		Signature: cmp.Or(in.GitHub, in.Gitea), Token: in.GitLab,
		ID: in.ID, Timestamp: in.Timestamp, Signatures: in.Signatures, Body: in.RawBody,
	})
}
