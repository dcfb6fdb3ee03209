package backups

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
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

	if !program.ChangesLinks() {
		return warnings
	}
	if links := findBinaryLinks(ctx, source); len(links) > 0 {
		warnings = append(warnings, fmt.Sprintf("restic %s changes the targets of links that are not UTF-8: %s; "+
			"install 0.16 or newer on node %s", program.Version, english.Some(links, 3), w.Node))
	}
	return warnings
}

// findBinaryLinks returns the quoted paths of the symbolic links whose targets are not UTF-8. It ignores errors: restic
// has just read all files, so they are about files that were deleted since.
func findBinaryLinks(ctx context.Context, source *restic.Source) (links []string) {
	visit := func(path string, entry fs.DirEntry, _ error) error {
		if entry != nil && entry.Type() == fs.ModeSymlink {
			if target, _ := os.Readlink(path); !utf8.ValidString(target) {
				links = append(links, strconv.Quote(strings.TrimPrefix(path, source.Dir+"/")))
			}
		}
		return ctx.Err()
	}
	for _, path := range source.Paths {
		_ = filepath.WalkDir(filepath.Join(source.Dir, path), visit)
	}
	return links
}
