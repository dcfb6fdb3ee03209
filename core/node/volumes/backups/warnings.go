package backups

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"unicode/utf8"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk/kit/english"
)

const sparseRemedy = "restic 0.15 or newer restores sparse files with their holes"

// hasHoles reports whether the files of a managed part are longer than the space that they use.
func hasHoles(p *core.BackupPart) bool { return p.IsManaged() && p.OnDisk < p.Bytes-p.Bytes/100 }

// findWarnings says what the restic of this node cannot bring back of a part that it has saved.
func (w *Worker) findWarnings(
	ctx context.Context, r *restic.Repository, source *restic.Source, part *core.BackupPart,
) (warnings []string) {
	program := restic.Installed(ctx)
	lacksRoom := hasHoles(part) && w.Volumes.CheckRoom(part.Bytes) != nil
	if lacksRoom && !r.CanRestoreSparse(ctx) {
		warnings = append(warnings, fmt.Sprintf("a restore with restic %s needs %d MiB, and node %s has no room for that; %s",
			program.Version, part.Bytes>>20, w.Node, sparseRemedy))
	}

	long, links := findOddPaths(ctx, source)
	if len(long) > 0 {
		warnings = append(warnings, fmt.Sprintf("restic cannot restore a path of more than %d bytes, so a restore fails: "+
			"shorten %s, and create another backup", restic.MaxRestoredPath, english.Some(long, 3)))
	}
	if len(links) > 0 && program.ChangesLinks() {
		warnings = append(warnings, fmt.Sprintf("restic %s changes the targets of links that are not UTF-8: %s; "+
			"install 0.16 or newer on node %s", program.Version, english.Some(links, 3), w.Node))
	}
	return warnings
}

// findOddPaths returns the quoted paths that are too long for a restore, and those of the symbolic links whose targets
// are not UTF-8. It ignores errors: restic has just read all files, so they are about files that were deleted since.
func findOddPaths(ctx context.Context, source *restic.Source) (long, links []string) {
	const shown = 40 // bytes at each end of a long path
	for _, top := range source.Paths {
		_ = volumedir.Walk(filepath.Join(source.Dir, top), func(f volumedir.Found) error {
			name := filepath.Join(top, f.Name)
			if len(name) > restic.MaxRestoredPath {
				long = append(long, strconv.Quote(name[:shown]+"…"+name[len(name)-shown:]))
			}
			if f.Info.Mode().Type() == fs.ModeSymlink {
				if target, _ := os.Readlink(f.Path); !utf8.ValidString(target) {
					links = append(links, strconv.Quote(name))
				}
			}
			return ctx.Err()
		})
	}
	return long, links
}
