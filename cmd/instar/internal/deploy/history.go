package deploy

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) serviceHistory(c *cli.Context, api *client.Client, name string) error {
	name = connect.Services(c.Context, api, name)[0] // an ensemble has the numbers of its first member
	revisions, err := api.Revisions(c.Context, name)
	if err != nil {
		return err
	}
	svc, err := api.Service(c.Context, name, 0)
	if err != nil {
		return err
	}
	return u.Show(c, revisions.Items, func() error {
		rollouts, err := connect.All(c.Context, api.Rollouts, client.List{Service: name})
		if err != nil {
			return err
		}
		slices.SortFunc(rollouts, func(a, b core.RolloutView) int { return a.Rollout.Number - b.Rollout.Number })
		first, last := map[int]*core.Rollout{}, map[int]*core.Rollout{} // by revision
		for i := range rollouts {
			r := &rollouts[i].Rollout
			first[r.To], last[r.To] = cmp.Or(first[r.To], r), r
		}
		t := table.New("REVISION", "STATE", "DIGEST", "ARTIFACT", "CREATED", "BY", "REASON")
		for _, r := range revisions.Items {
			author, reason := authorAndReason(cmp.Or(first[r.Number], &core.Rollout{}))
			t.Row(strconv.Itoa(r.Number), u.revisionState(&svc.Service, r.Number, last[r.Number]), r.Digest.Short(),
				r.Spec.Artifact.Digest.Short(), table.Ago(r.Created), author, reason)
		}
		return t.Write(u.Out, u.Style)
	})
}

// revisionState names the role of a revision, or else how its last rollout has failed. last may be nil.
func (u commands) revisionState(s *core.Service, revision int, last *core.Rollout) string {
	switch {
	case revision == s.Active:
		return u.Style.Good("active")
	case revision == s.Previous:
		return u.Style.Warn("warm")
	case last != nil && last.Phase.Over() && !last.Phase.Good():
		return rolloutPhase(u.Style, last.Phase)
	case revision == s.Revision:
		return u.Style.Warn("desired")
	}
	return ""
}

// authorAndReason returns two cells of a table.
func authorAndReason(r *core.Rollout) (author, reason string) {
	author, reason = r.Author, r.Reason
	if request := r.EffectiveRequest(); request.By != "" {
		author, reason = cmp.Or(author, request.By), cmp.Or(request.Reason, string(request.Action))
	}
	return table.Clean(author), table.Abbreviate(reason)
}
