package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// OverlayFile has what instar adds to a project. It is beside the compose file.
const OverlayFile = "compose.instar.hcl"

// defaultNames are the names that Compose looks for, in its order.
var defaultNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// HasDefaultName reports whether Compose would find a file without -f.
func HasDefaultName(file string) bool { return slices.Contains(defaultNames, filepath.Base(file)) }

// Find returns the compose file of a directory with its override, by their names, or nil.
func Find(d Disk, dir string) (files []string) {
	for _, suffix := range []string{".", ".override."} {
		for _, name := range defaultNames {
			file := filepath.Join(dir, strings.Replace(name, ".", suffix, 1))
			if (disk{d}).isFile(file) {
				files = append(files, file)
				break
			}
		}
		if files == nil {
			return nil
		}
	}
	return files
}

// FindIn sets Files to those that `docker compose` reads in a directory: the ones of COMPOSE_FILE, or else those of
// Find. If main is not empty, it replaces the first of the latter.
func (o *Options) FindIn(dir, main string) error {
	in := &input{Options: *o, disk: disk{o.Disk}, dir: dir, env: types.Mapping{}}
	if err := in.readEnvironment(); err != nil {
		return err
	}

	if in.env["COMPOSE_FILE"] == "" {
		o.Files = Find(o.Disk, dir)
		if main != "" && o.Files != nil {
			o.Files[0] = main
		}
		return nil
	}

	o.Files = nil
	for name := range strings.SplitSeq(in.env["COMPOSE_FILE"], cmp.Or(in.env["COMPOSE_PATH_SEPARATOR"], ":")) {
		if !in.disk.isFile(in.disk.joinPath(dir, name)) {
			return fmt.Errorf("COMPOSE_FILE names %q, which is not a file in %s", name, dir)
		}
		o.Files = append(o.Files, in.disk.joinPath(dir, name))
	}

	if len(o.EnvFiles) == 0 { // the files may be in another directory, whose .env counts less
		both := slices.Compact([]string{filepath.Join(filepath.Dir(o.Files[0]), ".env"), filepath.Join(dir, ".env")})
		o.EnvFiles = slices.DeleteFunc(both, func(file string) bool { return !in.disk.isFile(file) })
	}
	return nil
}

// noteOverlay says that an import lacks the overlay, which can have the guards of routes and the copies of volumes.
func (c *converter) noteOverlay() {
	if file := filepath.Join(c.dir, OverlayFile); !c.IsSource && c.disk.isFile(file) {
		c.noteAt(entry{file: file, line: 1, key: key{"overlay"}}, Broken,
			"its settings are MISSING, because an import does not read it. Add them to the declaration, or use "+
				"instar apply compose.yaml")
	}
}
