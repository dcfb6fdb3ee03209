package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// lacksProblems reports whether an error of Client.Problems comes from an instard without the list of problems.
func lacksProblems(err error) bool {
	e, refused := core.AsError(err)
	return refused && (e.Code == core.CodeNotFound || e.Code == core.CodeUnsupported)
}

// statusWithProblems returns the status. For an older instard, it adds the problems that only other fields show.
func statusWithProblems(ctx context.Context, api *client.Client) (core.Status, error) {
	s, err := api.Status(ctx)
	if err != nil || slices.ContainsFunc(s.Risks, func(r core.Risk) bool { return r.Code != "" }) {
		return s, err
	}
	found := targetProblems(s.Nodes)
	for i := range s.Services {
		found = append(found, serviceProblems(&s.Services[i], time.Now())...)
	}
	if len(found) == 0 {
		return s, nil
	}
	if _, err := api.Problems(ctx, ""); lacksProblems(err) {
		s.Risks = append(s.Risks, found...)
		core.SortRisks(s.Risks)
	}
	return s, nil
}

func targetProblems(nodes []core.Node) (out []core.Risk) {
	for i := range nodes {
		for _, t := range nodes[i].Targets {
			if !t.Healthy || t.Reason != "" { // a healthy target has a reason if an old version of its driver runs
				out = append(out, core.Risk{
					Code: core.ProblemDriver, Severity: core.SeverityWarning, Node: nodes[i].Name,
					Message: fmt.Sprintf("%s %s %q on %s: %s", t.Kind, t.Driver, t.Name, nodes[i].Name, t.Reason),
				})
			}
		}
	}
	return out
}

func serviceProblems(v *core.ServiceView, now time.Time) (out []core.Risk) {
	s := &v.Service
	if s.Active > 0 && s.Count > 0 && v.Healthy == 0 && !s.Deleting {
		out = append(out, core.Risk{
			Code: core.ProblemNotServing, Severity: core.SeverityCritical, Service: s.Name,
			Message: "service " + s.Name + " has no healthy instance",
		})
	}
	if b := s.Backoff; b != nil && b.Until.After(now) {
		message := fmt.Sprintf("revision %d of %s has failed %s", b.Revision, s.Name, english.Count(b.Failures, "time"))
		if b.Reason != "" {
			message += ": " + b.Reason
		}
		out = append(out, core.Risk{
			Code: core.ProblemCrashLoop, Severity: core.SeverityWarning, Service: s.Name, Message: message,
			Next: "starts another instance", NextAt: b.Until,
		})
	}
	for i := range v.Drifts {
		out = append(out, core.Risk{
			Code: core.ProblemDrift, Severity: core.SeverityNotice, Service: s.Name,
			Message: s.Name + ": " + v.Drifts[i].Sentence(now),
		})
	}
	return out
}
