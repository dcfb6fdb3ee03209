package backupindex

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

// History finds data in a chosen backup, and in the earlier ones of its cluster. It reads each index once.
type History struct {
	repository *restic.Repository
	catalog    Catalog
	chosen     *core.Backup
	indexes    map[string]*core.Backup // that were read, by name
}

// History returns the history that ends with a backup of the catalog.
func (c Catalog) History(r *restic.Repository, chosen *core.Backup) *History {
	return &History{repository: r, catalog: c, chosen: chosen, indexes: map[string]*core.Backup{chosen.Name: chosen}}
}

// Backups returns all backups of the cluster, the newest first.
func (h *History) Backups() []core.BackupSummary { return h.catalog.Backups(h.chosen.ClusterID) }

// NewestFirst compares two backups of the history, for sorting.
func (h *History) NewestFirst(a, b *core.Backup) int {
	all := h.Backups()
	return position(all, a.Name) - position(all, b.Name)
}

// NewestWith returns the newest backup up to the chosen one that has all of some volumes; nil: there is none. Each
// volume is a core.VolumeContent. It returns a damaged one only if all are.
func (h *History) NewestWith(ctx context.Context, service string, volumes ...string) (*core.Backup, error) {
	var intact, damaged []core.BackupSummary
	isWanted := func(what string) bool { return slices.Contains(volumes, what) || what == allVolumesOf(service) }
	all := h.Backups()
	chosen := position(all, h.chosen.Name)
	if chosen < 0 {
		return nil, core.Errorf(core.CodeNotFound, "backup %s has just been deleted", h.chosen.Name)
	}

	for _, b := range all[chosen:] {
		switch {
		case !slices.Contains(b.Services, service):
		case slices.ContainsFunc(b.Damaged, isWanted):
			damaged = append(damaged, b)
		case !slices.ContainsFunc(b.Lacks, isWanted):
			intact = append(intact, b)
		}
	}

	for _, b := range slices.Concat(intact, damaged) {
		if h.indexes[b.Name] == nil {
			// A name may have opened a catalog with gaps, and only a whole one shows which earlier backup is the newest.
			whole, err := List(ctx, h.repository)
			if err != nil {
				return nil, err
			}
			if len(whole) != len(h.catalog) {
				h.catalog = whole
				return h.NewestWith(ctx, service, volumes...)
			}

			index, err := h.catalog.Read(ctx, h.repository, b.Name)
			if err != nil {
				return nil, err
			}
			h.indexes[b.Name] = &index
		}
		if hasAll(h.indexes[b.Name], volumes) {
			return h.indexes[b.Name], nil
		}
	}
	return nil, nil
}

func hasAll(b *core.Backup, volumes []string) bool {
	var has []string
	for _, part := range b.Parts {
		has = append(has, part.Contents()...)
	}
	return !slices.ContainsFunc(volumes, func(v string) bool { return !slices.Contains(has, v) })
}
