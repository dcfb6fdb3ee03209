package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// Triage has the commands on vulnerabilities.
type Triage interface {
	Decide(ctx context.Context, meta core.Meta, t core.Triage) (core.TriageMade, error)
	Reopen(ctx context.Context, meta core.Meta, vulnerability, service, pkg string) (core.Reopened, error)
	SetDeadlines(ctx context.Context, meta core.Meta, d core.PatchDeadlines) (core.Receipt, error)
}

type vulnerabilitiesInput struct {
	Service       string `query:"service" maxLength:"63" doc:"Only of this service"`
	Vulnerability string `query:"vulnerability" maxLength:"100" doc:"Only this one, by any of its ids"`
}

type decideInput struct {
	WriteInput
	Body struct {
		Vulnerability string            `json:"vulnerability" maxLength:"100" doc:"Any of its ids"`
		Status        core.TriageStatus `json:"status" enum:"accepted,not_affected"`
		Service       string            `json:"service,omitempty" maxLength:"63" doc:"Empty: all services"`
		Package       string            `json:"package,omitempty" maxLength:"512" doc:"Empty: all packages"`
		Until         time.Time         `json:"until,omitempty" doc:"Required for accepted"`
	}
}

func (s *server) registerVulnerabilities(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/vulnerabilities", "list-vulnerabilities", "Vulnerabilities of running services, and what is unknown"),
		func(ctx context.Context, in *vulnerabilitiesInput) (*output[core.Vulnerabilities], error) {
			v := s.State.View()
			if in.Service != "" {
				if _, err := state.Services.Find(v, in.Service); err != nil {
					return nil, s.problem(ctx, err)
				}
			}
			filter := vulnerabilities.Filter{Service: in.Service, ID: in.Vulnerability}
			if caller := identity.CallerOf(ctx); caller.LimitReads {
				filter.Only = caller.MayRead
			}
			return &output[core.Vulnerabilities]{Body: vulnerabilities.View(v, filter, s.Now())}, nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/blocked-artifacts", "list-blocked", "Vulnerable artifacts that patches have replaced"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.BlockedArtifact], error) {
			v := s.State.View()
			every := func(core.BlockedArtifact) bool { return true }
			same := func(_ string, b core.BlockedArtifact) core.BlockedArtifact { return b }
			return page(*in, v.Seq(), mapTable(state.Blocked.All(v), every, same)), nil
		})
	huma.Register(api, op(http.MethodPut, "/v1/patch-deadlines", "put-deadlines", "Set the deadlines for patching vulnerabilities, by severity"),
		func(ctx context.Context, in *struct {
			WriteInput
			Body core.PatchDeadlines
		},
		) (*output[core.Receipt], error) {
			return receipt(ctx, s, func() (core.Receipt, error) {
				return s.Operations.SetDeadlines(ctx, s.meta(ctx, in.WriteInput, "vulnerability.deadlines"), in.Body)
			})
		})
	s.registerTriage(api)
}

// registerTriage registers the operations on decisions about vulnerabilities.
func (s *server) registerTriage(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/triage", "list-triage", "Valid decisions about vulnerabilities"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.Triage], error) {
			v, now := s.State.View(), s.Now()
			lasts := func(t core.Triage) bool { return vulnerabilities.Lasts(&t, now) }
			same := func(_ string, t core.Triage) core.Triage { return t }
			return page(*in, v.Seq(), mapTable(state.Triages.All(v), lasts, same)), nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/triage", "triage", "Accept a vulnerability for a while, or mark services as not affected; Instar-Reason is required"),
		func(ctx context.Context, in *decideInput) (*output[core.TriageMade], error) {
			verb := "vulnerability.accept"
			if in.Body.Status == core.TriageNotAffected {
				verb = "vulnerability.exclude"
			}
			out, err := s.Operations.Decide(ctx, s.meta(ctx, in.WriteInput, verb), core.Triage{
				Vulnerability: in.Body.Vulnerability, Status: in.Body.Status, Service: in.Body.Service, Package: in.Body.Package, Until: in.Body.Until,
			})
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.TriageMade]{Body: out}, nil
		})
	huma.Register(api, op(http.MethodDelete, "/v1/triage/{vulnerability}", "reopen-vulnerability", "Delete decisions about a vulnerability"),
		func(ctx context.Context, in *struct {
			WriteInput
			Vulnerability string `path:"vulnerability" maxLength:"100" doc:"Any of its ids"`
			Service       string `query:"service" maxLength:"63" doc:"Only decisions about this service"`
			Package       string `query:"package" maxLength:"512" doc:"Only decisions about this package"`
		},
		) (*output[core.Reopened], error) {
			out, err := s.Operations.Reopen(ctx, s.meta(ctx, in.WriteInput, "vulnerability.reopen"), in.Vulnerability, in.Service, in.Package)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.Reopened]{Body: out}, nil
		})
}
