package docker

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// ignoredDirs are directories whose changes are not drift.
var ignoredDirs = []string{
	"/tmp", "/var/tmp", "/run", "/var/run", "/var/log", "/var/cache", "/var/lock", "/dev", "/proc", "/sys",
}

func isImmutable(c found) bool { return c.Config.Labels[labelImmutable] != "" }

// fileChanges returns the changes of the container's files that are drift. The driver cannot distinguish files that the
// program has written from those that a command in `docker exec` has written. So only a changed program file is drift,
// if a command was run in the container. In an immutable instance every changed file is drift.
func (t *target) fileChanges(ctx context.Context, c found) ([]string, error) {
	changed, err := t.diff(ctx, c)
	if err != nil || len(changed) == 0 {
		return nil, err
	}
	if !isImmutable(c) {
		program, err := t.programPaths(ctx, c)
		if err != nil {
			return nil, err
		}
		changed = slices.DeleteFunc(changed, func(change container.FilesystemChange) bool {
			return !slices.Contains(program, change.Path)
		})
	}
	var found []string
	for _, change := range changed {
		found = append(found, describeChange(change))
	}
	return found, nil
}

// diff returns the changed files, without those that the engine itself changes.
func (t *target) diff(ctx context.Context, c found) ([]container.FilesystemChange, error) {
	var changes []container.FilesystemChange
	err := t.engine.call(ctx, diffTimeout, "diff of container "+c.Name,
		func(ctx context.Context, api *client.Client) error {
			result, err := api.ContainerDiff(ctx, c.ID, client.ContainerDiffOptions{})
			changes = result.Changes
			return err
		})
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, nil // it has just been removed
	}
	parents := map[string]bool{} // directories that contain a change
	mounted := map[string]bool{}
	for _, m := range c.Mounts {
		mounted[m.Destination] = true
	}
	for p := range c.HostConfig.Tmpfs {
		mounted[path.Clean(p)] = true
	}
	for _, change := range changes {
		parents[path.Dir(change.Path)] = true
		if mounted[change.Path] { // the engine creates mount points
			for dir := path.Dir(change.Path); dir != "/"; dir = path.Dir(dir) {
				parents[dir] = true
			}
		}
	}
	changes = slices.DeleteFunc(changes, func(change container.FilesystemChange) bool {
		return parents[change.Path] || mounted[change.Path] || isIgnored(change.Path)
	})
	slices.SortStableFunc(changes, func(a, b container.FilesystemChange) int { return changeOrder(a) - changeOrder(b) })
	return changes, err
}

func changeOrder(c container.FilesystemChange) int {
	if c.Kind == container.ChangeAdd {
		return 1
	}
	return 0
}

func isIgnored(p string) bool {
	for _, dir := range ignoredDirs {
		if p == dir || strings.HasPrefix(p, dir+"/") {
			return true
		}
	}
	return strings.HasSuffix(p, "_history")
}

// programPaths returns the paths of the container's program: the configured one, and the one that it links to.
func (t *target) programPaths(ctx context.Context, c found) ([]string, error) {
	candidates := []string{c.Path}
	switch {
	case path.IsAbs(c.Path):
	case strings.Contains(c.Path, "/"):
		candidates[0] = path.Join("/", c.Config.WorkingDir, c.Path)
	default:
		candidates = nil
		for _, dir := range strings.Split(searchPath(c.Config.Env), ":") {
			candidates = append(candidates, path.Join("/", dir, c.Path))
		}
	}
	for _, file := range candidates {
		found := []string{file}
		// Directories may be links, too: /bin is /usr/bin in many images.
		dir, err := t.stat(ctx, c, path.Dir(file))
		if err != nil {
			return nil, err
		}
		if dir != nil && dir.LinkTarget != "" {
			file = path.Join(dir.LinkTarget, path.Base(file))
			found = append(found, file)
		}
		stat, err := t.stat(ctx, c, file)
		if err != nil {
			return nil, err
		}
		if stat != nil && stat.LinkTarget != "" {
			found = append(found, stat.LinkTarget)
		}
		if stat != nil {
			return found, nil
		}
	}
	return candidates, nil // it was removed
}

// searchPath returns the directories in which the engine looks for a program without a slash in its name.
func searchPath(env []string) string {
	for _, variable := range env {
		if dirs, ok := strings.CutPrefix(variable, "PATH="); ok {
			return dirs
		}
	}
	return "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
}

// stat returns nil for a missing file.
func (t *target) stat(ctx context.Context, c found, p string) (*container.PathStat, error) {
	var stat container.PathStat
	err := t.engine.call(ctx, readTimeout, fmt.Sprintf("look at %s in container %s", p, c.Name),
		func(ctx context.Context, api *client.Client) error {
			result, err := api.ContainerStatPath(ctx, c.ID, client.ContainerStatPathOptions{Path: p})
			stat = result.Stat
			return err
		})
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, nil //nolint:nilnil // a missing file is not an error
	}
	return &stat, err
}

func describeChange(c container.FilesystemChange) string {
	switch c.Kind {
	case container.ChangeAdd:
		return c.Path + " was added"
	case container.ChangeDelete:
		return c.Path + " was removed"
	}
	return c.Path + " was changed"
}
