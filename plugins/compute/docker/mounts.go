package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// file is a mounted file.
type file struct {
	path   string // absolute, in the container
	data   []byte
	mode   os.FileMode
	secret bool

	hasOwner bool // if not, a config belongs to root, and a secret to the container's user
	uid, gid int
}

var permissionsRE = regexp.MustCompile(`^(\d{1,9}):(\d{1,9}):(0?[0-7]{3})$`)

// setPermissions gives the files the owners and modes of mount_permissions.
func (p *plan) setPermissions() error {
	for at, text := range p.cfg.MountPermissions {
		m := permissionsRE.FindStringSubmatch(text)
		if m == nil || !path.IsAbs(at) {
			return sdk.InvalidConfig("mount_permissions", `%q = %q is not valid (example: "/etc/app.conf" = "33:33:0640")`,
				at, text)
		}
		i := slices.IndexFunc(p.mounts, func(f file) bool { return f.path == path.Clean(at) })
		if i < 0 {
			continue // the check of a plan has no mounts
		}

		f := &p.mounts[i]
		mode, _ := strconv.ParseUint(m[3], 8, 32) // the pattern has checked all three
		f.uid, _ = strconv.Atoi(m[1])
		f.gid, _ = strconv.Atoi(m[2])
		f.mode, f.hasOwner = os.FileMode(mode), !p.bind || os.Geteuid() == 0 // only root can give a file away
	}
	return nil
}

// copiedAt is the modification time of files that are copied into a container. Another time means that the file has
// changed.
var copiedAt = time.Unix(1_000_000_000, 0).UTC()

// filesOf validates mounts and returns their files.
func filesOf(mounts []sdk.Mount) ([]file, error) {
	seen := map[string]bool{}
	var files []file
	for n, m := range mounts {
		at := fmt.Sprintf("mount[%d].path", n)
		clean := path.Join("/", m.Path)
		switch {
		case !filepath.IsLocal(m.Path) || clean == "/" || strings.HasSuffix(m.Path, "/"):
			return nil, sdk.InvalidConfig(at,
				"%q is not a valid path: it must be relative to the instance's root, without ..", m.Path)
		case strings.ContainsFunc(m.Path, unicode.IsControl):
			return nil, sdk.InvalidConfig(at, "%q has a control character", m.Path)
		case seen[clean]:
			return nil, sdk.InvalidConfig(at, "%q is mounted twice", m.Path)
		}
		seen[clean] = true
		mode := os.FileMode(m.Mode & 0o777)
		if mode == 0 {
			mode = 0o444
		}
		files = append(files, file{path: clean, data: m.Data, mode: mode, secret: m.Secret})
	}
	return files, nil
}

func (t *target) mountFile(id string, n int) string {
	return filepath.Join(t.instanceDir(id), mountsDir, strconv.Itoa(n))
}

// placeOf returns the path of the file on this machine that is mounted into the container. A secret file is in memory
// if the machine has a file system for that.
func (t *target) placeOf(p *plan, n int) string {
	if t.secrets == nil || !p.mounts[n].secret {
		return t.mountFile(p.spec.ID, n)
	}
	return t.secrets.Path(p.spec.ID, n)
}

// mountRecords returns the data to detect changes of the files later.
func (p *plan) mountRecords() []mountRecord {
	var records []mountRecord
	for n, f := range p.mounts {
		if f.secret {
			continue // a digest could reveal a short secret
		}
		r := mountRecord{Path: f.path, Sum: sumOf(f.data), Size: int64(len(f.data))}
		if p.bind {
			r.File = strconv.Itoa(n)
		}
		records = append(records, r)
	}
	return records
}

// writeMounts writes the files that the container will mount. It replaces existing ones.
func (t *target) writeMounts(p plan) error {
	if !p.bind || len(p.mounts) == 0 {
		return nil
	}
	if err := t.writeSecrets(p); err != nil {
		return err
	}
	dir := filepath.Join(t.instanceDir(p.spec.ID), mountsDir)
	if err := durable.RemoveTree(dir); err != nil {
		return err
	}
	// Only root can enter the state directory. Other users read the file through the mount in the container.
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for n, f := range p.mounts {
		name := t.mountFile(p.spec.ID, n)
		if name != t.placeOf(&p, n) {
			continue // in memory
		}
		if err := os.WriteFile(name, f.data, 0o600); err != nil {
			return err
		}
		if err := os.Chmod(name, f.mode); err != nil { // whatever the umask is
			return err
		}
		if f.hasOwner {
			if err := os.Chown(name, f.uid, f.gid); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyMounts copies the files into a container that was not started yet, for an engine on another machine.
func (t *target) copyMounts(ctx context.Context, container string, p plan) error {
	if p.bind || len(p.mounts) == 0 {
		return nil
	}
	archive, err := archiveOf(p.mounts)
	if err != nil {
		return err
	}
	return t.engine.call(ctx, changeTimeout, "copy the config mounts into "+p.body.Name,
		func(ctx context.Context, api *client.Client) error {
			_, err := api.CopyToContainer(ctx, container, client.CopyToContainerOptions{
				DestinationPath: "/", Content: bytes.NewReader(archive),
			})
			return err
		})
}

// archiveOf packs the files into a tar archive. The engine creates missing directories.
func archiveOf(files []file) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		err := w.WriteHeader(&tar.Header{
			Typeflag: tar.TypeReg, Name: strings.TrimPrefix(f.path, "/"), Size: int64(len(f.data)), Mode: int64(f.mode),
			ModTime: copiedAt, Uid: f.uid, Gid: f.gid,
		})
		if err == nil {
			_, err = w.Write(f.data)
		}
		if err != nil {
			return nil, fmt.Errorf("pack mount %s: %w", f.path, err)
		}
	}
	return archive.Bytes(), w.Close()
}

// mountChanges returns the mounted files that have changed.
func (t *target) mountChanges(ctx context.Context, c found, rec record) ([]string, error) {
	var changes []string
	for _, m := range rec.Mounts {
		same, err := t.isSame(ctx, c, rec, m)
		if err != nil {
			return nil, err
		}
		if !same {
			changes = append(changes, "mounted file "+m.Path+" was changed")
		}
	}
	return changes, nil
}

func (t *target) isSame(ctx context.Context, c found, rec record, m mountRecord) (bool, error) {
	if m.File != "" {
		data, err := os.ReadFile(filepath.Join(t.instanceDir(rec.ID), mountsDir, m.File))
		return err == nil && sumOf(data) == m.Sum, nil
	}
	stat, err := t.stat(ctx, c, m.Path)
	return stat != nil && stat.Size == m.Size && stat.Mtime.Equal(copiedAt), err
}
