package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/backupindex"
)

// savedMembers returns the members for which the restore of an ensemble has data; none if it restores a service.
func savedMembers(plan *core.BackupJobView) (members []string) {
	for _, t := range plan.Transfers {
		if t.Service != plan.Service {
			members = append(members, t.Service)
		}
	}
	return members
}

// awaitEnsemble waits for the restore of an ensemble, and then until that serves.
func (u commands) awaitEnsemble(c *cli.Context, api *client.Client, job *core.BackupJobView) error {
	if _, err := u.awaitJob(c, api, job.Name); err != nil {
		return err
	}
	return follow.Until(u.UI, c, follow.Restored(api, job.Service))
}

// restoreEnsembles restores the members of each ensemble together, and takes them out of wanted. One that the backup
// lacks stays there, and follows from an earlier one.
func (s *site) restoreEnsembles(ctx context.Context, wanted map[string]wantedVolumes) error {
	services, err := connect.All(ctx, s.api.Services, client.List{})
	if err != nil {
		return err
	}
	ensembles := map[string][]string{}
	for _, v := range services {
		if m := v.Membership; m != nil {
			ensembles[m.Ensemble] = append(ensembles[m.Ensemble], v.Service.Name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(ensembles)) {
		b, saved, err := s.newestWithMajority(ctx, ensembles[name], wanted)
		if b != nil {
			err = s.fetchMissing(ctx, name, "", b)
		}
		s.noteFailure(name, err)

		for _, member := range ensembles[name] {
			if err != nil {
				delete(wanted, member)
			} else if slices.Contains(saved, member) {
				wanted[member] = wantedVolumes{unused: wanted[member].unused}
			}
		}
	}
	return nil
}

// newestWithMajority returns the newest backup with the data of most members, and those members; nil: there is none.
func (s *site) newestWithMajority(
	ctx context.Context, members []string, wanted map[string]wantedVolumes,
) (newest *core.Backup, saved []string, err error) {
	for _, member := range members {
		if len(wanted[member].inUse) == 0 {
			continue
		}
		b, err := s.history.NewestWith(ctx, member, wanted[member].inUse...)
		if err != nil {
			return nil, nil, err
		}

		isOfMost := b != nil && backupindex.Choice{Members: members}.HasData(b.Services)
		isSpoiled := isOfMost && slices.ContainsFunc(members, func(m string) bool { return s.isDamagedIn(b, wanted[m]) })
		if isOfMost && !isSpoiled && s.history.NewestFirst(b, cmp.Or(newest, b)) <= 0 {
			newest, saved = b, b.Services
		}
	}
	return newest, saved, nil
}

func (s *site) isDamagedIn(b *core.Backup, volumes wantedVolumes) bool {
	isInUse := func(what string) bool { return slices.Contains(volumes.inUse, what) }
	return slices.ContainsFunc(s.history.Backups(), func(listed core.BackupSummary) bool {
		return listed.Name == b.Name && slices.ContainsFunc(listed.Damaged, isInUse)
	})
}
