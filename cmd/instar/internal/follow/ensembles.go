package follow

import (
	"context"
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// maxMemberFailures is how many instances of a restored member may fail in a row.
const maxMemberFailures = 5

// Each is done when some work is done for each of some services.
func Each(services []string, of func(service string) Progress) Progress {
	var pieces []Progress
	for _, service := range services {
		pieces = append(pieces, of(service))
	}
	return All(pieces...)
}

// MemberLeft says that a service is a member of an ensemble which should be ready, and is not; empty otherwise.
func MemberLeft(v *core.ServiceView) string {
	if m := v.Membership; m != nil && !m.Ready && v.Service.Count > 0 {
		return v.Service.Name + " is not ready: " + table.Clean(m.Reason)
	}
	return ""
}

// Restored is done when all members of a restored ensemble are ready, and one is the primary. Only that shows that its
// engine accepts the data (I13). It does not wait for a member that began empty, and has no node.
func Restored(api *client.Client, name string) Progress {
	return func(ctx context.Context) (string, error) {
		e, err := api.Ensemble(ctx, name)
		if err != nil || e.Problem == "" {
			return "", err
		}

		for i := range e.Members {
			v := &e.Members[i]
			if b := v.Service.Backoff; b != nil && b.Failures >= maxMemberFailures && v.Healthy == 0 {
				return "", ui.Failed("the data of %s is restored, but %s does not start: %s",
					name, v.Service.Name, table.Clean(b.Reason)).
					WithHint("see `instar status %s`; `instar volume snapshot list %[1]s` has the data from before", name)
			}
		}
		for i := range e.Members {
			v := &e.Members[i]
			if isHomeless := v.Membership.Node == "" && v.Service.Unplaced != nil; MemberLeft(v) != "" && !isHomeless {
				return "the data is restored; " + MemberLeft(v), nil
			}
		}

		problems, err := api.Problems(ctx, name)
		if slices.ContainsFunc(problems.Items, func(r core.Risk) bool { return r.Code == core.ProblemEnsembleNoPrimary }) {
			return "the data is restored; " + name + " has no primary yet", nil
		}
		return "", err
	}
}

// PlanMembers says what the restore of an ensemble does. saved are the members for which it has data.
func (r *DataReport) PlanMembers(name string, members, saved []string) {
	for _, member := range members {
		if !slices.Contains(saved, member) {
			r.Warn("there is no such data of %s: it starts empty, and its engine must fill it from the others", member)
		}
	}
	r.Warn("all members of %s stop before one starts again", name)
}
