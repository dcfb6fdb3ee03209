package server

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit/report"
)

type reportInput struct {
	Framework string    `query:"framework" required:"true" enum:"soc2,iso27001,patch"`
	From      time.Time `query:"from" required:"true"`
	To        time.Time `query:"to" doc:"End of the period, exclusive; default: now"`
	Zone      string    `query:"zone" maxLength:"64" doc:"Time zone of the page; default: UTC"`
	Format    string    `query:"format" enum:"html,json" default:"html"`
	Subject   string    `query:"vulnerability" maxLength:"100" doc:"For the framework patch: its vulnerability"`
	Hashes    bool      `query:"hashes" doc:"Only hashes of the records"`
	Earlier   []uint64  `query:"earlier" maxItems:"200" doc:"Sizes of checkpoints that you have stored: the report proves that the log extends them"`
}

func (s *server) registerReport(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/report", "report", "A signed compliance report with its proofs, as a page or as JSON"), s.report)
}

func (s *server) report(ctx context.Context, in *reportInput) (*huma.StreamResponse, error) {
	if len(s.Signers) == 0 || len(s.Keys) == 0 {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this node has no key to sign a report with"))
	}
	made, err := report.Build(ctx, s.Store, report.Request{
		Framework: in.Framework, Subject: in.Subject, From: in.From, To: in.To, Zone: in.Zone, HashesOnly: in.Hashes, Earlier: in.Earlier,
		By: s.Principal(ctx), Node: s.Node, Version: s.Version, Key: s.Keys[0], Now: s.Now(),
	}, s.Signers...)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	file, err := report.Seal(made, s.Signers...)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	body, kind := file.HTML(), "text/html; charset=utf-8"
	if in.Format == "json" {
		kind = "application/json"
		if body, err = json.Marshal(file); err != nil {
			return nil, s.problem(ctx, err)
		}
	}
	return &huma.StreamResponse{Body: func(hctx huma.Context) {
		hctx.SetHeader("Content-Type", kind)
		hctx.SetStatus(http.StatusOK)
		_, _ = hctx.BodyWriter().Write(body) // fails only if the client has disconnected
	}}, nil
}
