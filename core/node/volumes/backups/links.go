package backups

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/state"
)

// findUnsaved names what the symbolic links of a part lead to, because restic saves only the links. dir has the
// directories of its volumes.
func (w *Worker) findUnsaved(ctx context.Context, job, dir string, part *core.BackupPart) {
	view := w.State.View()
	svc, _ := state.Services.Get(view, part.Service)
	revision, _ := state.Revisions.Get(view, core.RevisionID(part.Service, svc.Active))
	driver := state.ComputeDriver(view, revision.Spec.Compute.Driver)

	var planned core.Backup
	for _, t := range state.BackupTransfers.All(view) {
		if t.Job == job && t.Node == w.Node {
			planned.Parts = append(planned.Parts, t.BackupPart)
		}
	}

	for _, v := range revision.Spec.Volumes {
		if !slices.Contains(part.Volumes, v.Name) {
			continue
		}
		files := filepath.Join(dir, cmp.Or(part.Directory, v.Name))
		needs, err := unsaved.BehindLinks(ctx, driver, &revision.Spec, &v, files, &planned)
		if err != nil {
			part.Warnings = append(part.Warnings, fmt.Sprintf("it is unknown whether links lead out of it: %v", err))
		}
		part.Unsaved = append(part.Unsaved, unsaved.List(part.Service, needs)...)
	}
}
