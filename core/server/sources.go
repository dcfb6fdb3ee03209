package server

import (
	"cmp"
	"context"
	"net/http"
	"path"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/forge"
	"github.com/instarhq/instar/core/state"
)

// maxWebhookBody limits what an anonymous caller can make a node read, in bytes.
const maxWebhookBody = 2 << 20

// Sources are the commands for Git sources.
type Sources interface {
	PutSource(ctx context.Context, meta core.Meta, d core.DeclaredSource) (core.Receipt, error)
	SyncSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
	PauseSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
	ResumeSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
	DeleteSource(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
}

// Repositories reads the repositories of sources, on the leader.
type Repositories interface {
	PlanSource(ctx context.Context, d core.DeclaredSource) (core.SourcePlan, error)
	Notify(ctx context.Context, source string, hook forge.Webhook) error
}

var errNoRepositories = core.Errorf(core.CodeUnsupported, "this API cannot read repositories")

type sourceInput struct {
	WriteInput
	Name string `path:"name" maxLength:"63"`
}

type sourceSpecInput struct {
	WriteInput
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

func (s *server) registerSources(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/sources", "list-sources", "Git sources, with their commits and errors"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.SourceView], error) {
			v := s.State.View()
			view := func(_ string, source core.Source) core.SourceView { return state.SourceView(v, source) }
			return page(*in, v.Seq(), mapTable(state.Sources.All(v), func(core.Source) bool { return true }, view)), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/sources/{name}", "show-source", "A Git source"), s.showSource)
	huma.Register(api, op(http.MethodPost, "/v1/sources/{name}/plan", "plan-source", "Changes that declaring a source would make"), s.planSource)
	huma.Register(api, op(http.MethodPut, "/v1/sources/{name}", "put-source", "Follow a branch of a Git repository"),
		func(ctx context.Context, in *sourceSpecInput) (*output[core.Receipt], error) {
			receipt, err := s.Operations.PutSource(ctx, s.meta(ctx, in.WriteInput, "source.put"), core.DeclaredSource{Name: in.Name, Spec: in.Body})
			return &output[core.Receipt]{Body: receipt}, s.problem(ctx, err)
		})
	type command func(o Sources, ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
	register := func(method, suffix, verb, summary string, run command) {
		huma.Register(api, op(method, "/v1/sources/{name}"+suffix, verb+"-source", summary),
			func(ctx context.Context, in *sourceInput) (*output[core.Receipt], error) {
				receipt, err := run(s.Operations, ctx, s.meta(ctx, in.WriteInput, "source."+verb), in.Name)
				return &output[core.Receipt]{Body: receipt}, s.problem(ctx, err)
			})
	}
	register(http.MethodDelete, "", "delete", "Delete a source; its services keep running", Sources.DeleteSource)
	register(http.MethodPost, "/sync", "sync", "Apply the branch now, also if its commit was applied before", Sources.SyncSource)
	register(http.MethodPost, "/pause", "pause", "Stop applying the branch", Sources.PauseSource)
	register(http.MethodPost, "/resume", "resume", "Apply the branch again", Sources.ResumeSource)
	webhook := op(http.MethodPost, "/v1/sources/{name}/webhook", "source-webhook", "Poll the repository now; the source's webhook secret authenticates the caller")
	webhook.MaxBodyBytes, webhook.DefaultStatus = maxWebhookBody, http.StatusAccepted
	huma.Register(api, webhook, s.receiveWebhook)
}

func (s *server) showSource(ctx context.Context, in *struct {
	Name string `path:"name" maxLength:"63"`
},
) (*output[core.SourceView], error) {
	v := s.State.View()
	source, err := state.Sources.Find(v, in.Name)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[core.SourceView]{Body: state.SourceView(v, source)}, nil
}

func (s *server) planSource(ctx context.Context, in *sourceSpecInput) (*output[core.SourcePlan], error) {
	if s.Repositories == nil {
		return nil, s.problem(ctx, errNoRepositories)
	}
	plan, err := s.Repositories.PlanSource(ctx, core.DeclaredSource{Name: in.Name, Spec: in.Body})
	return &output[core.SourcePlan]{Body: plan}, s.problem(ctx, err)
}

func (s *server) receiveWebhook(ctx context.Context, in *webhookInput) (*struct{}, error) {
	if s.Repositories == nil {
		return nil, s.problem(ctx, errNoRepositories)
	}
	hook := forge.Webhook{Signature: cmp.Or(in.GitHub, in.Gitea), Token: in.GitLab, ID: in.ID, Timestamp: in.Timestamp, Signatures: in.Signatures, Body: in.RawBody}
	return nil, s.problem(ctx, s.Repositories.Notify(ctx, in.Name, hook))
}

// bodyLimit returns the maximum size of a request's body.
func bodyLimit(r *http.Request) int64 {
	if path.Base(r.URL.Path) == "webhook" && r.Method == http.MethodPost {
		return maxWebhookBody
	}
	return maxBody
}

// sourceRisks returns a risk for each source that the cluster does not follow because of an error, and for what differs from Git.
func sourceRisks(v *state.View) (out []core.Risk) {
	for name, source := range state.Sources.All(v) {
		view := state.SourceView(v, source)
		if view.State.IsFailure() {
			out = append(out, risk(core.SeverityWarning, "instar source show "+name, "source %s: %s", name, view.Message))
		}
		hint := "change its declaration in Git, or apply the whole branch again: instar source sync " + name
		if view.State == core.SourcePaused {
			hint = "to apply the whole branch again: instar source resume " + name
		}
		for _, d := range view.Differences {
			out = append(out, risk(core.SeverityWarning, hint, "%s %s differs from source %s: %s", d.Kind, d.Name, name, d.Message))
		}
	}
	return out
}
