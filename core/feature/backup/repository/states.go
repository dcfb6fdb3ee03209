package repository

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
)

// noteDamage makes a backup incomplete whose copy of the store is damaged. So the last good backup stays.
func noteDamage(b *core.Backup, m *core.Manifest) {
	if m.Damage.Text == "" {
		return
	}
	why := fmt.Sprintf("the store of node %s is damaged: %s", m.Node, m.Damage.Text)
	lack(b, core.HistoryContent, why)
	if m.Damage.Severe {
		lack(b, core.StateContent, why)
	}
}

// OfferStates passes snapshot files of backups to use, until that has enough. It takes the newest backup without known
// damage. Then it takes the oldest one, because earlier versions saved damage without noticing it.
func (s *Service) OfferStates(ctx context.Context, use func(file io.Reader) (isEnough bool, err error)) error {
	if _, err := state.BackupRepository(s.State.View()); core.IsNotFound(err) {
		return nil
	}
	repository, catalog, err := s.list(ctx)
	if err != nil {
		return fmt.Errorf("list the backups: %w", err)
	}
	backups := slices.DeleteFunc(catalog.Backups(s.Node.ClusterID()), func(b core.BackupSummary) bool {
		return slices.Contains(b.Lacks, core.HistoryContent) || slices.Contains(b.Lacks, core.StateContent)
	})
	if len(backups) > 2 {
		backups = slices.Delete(backups, 1, len(backups)-1)
	}

	var failures error
	for _, b := range backups {
		indexes, _ := catalog.Snapshots(b.Name)
		reading, cancel := context.WithCancel(ctx)
		file, w := io.Pipe()
		var dump sync.WaitGroup
		dump.Go(func() {
			w.CloseWithError(repository.Dump(reading, indexes[len(indexes)-1], "/"+backupindex.StateFile, w))
		})
		isEnough, err := use(file)

		// The artifacts after the state are not needed.
		cancel()
		file.CloseWithError(context.Canceled)
		dump.Wait()

		if isEnough {
			return nil
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("backup %s: %w", b.Name, err))
		}
	}
	return failures
}
