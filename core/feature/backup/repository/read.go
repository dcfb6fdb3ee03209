package repository

import (
	"context"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
)

// recentIndex is an index with the address of its repository.
type recentIndex struct {
	address string
	backup  core.Backup
}

func (s *Service) list(ctx context.Context) (*restic.Repository, backupindex.Catalog, error) {
	repository, _, err := s.Node.Open(ctx)
	if err != nil {
		return nil, nil, err
	}
	catalog, err := backupindex.List(ctx, repository)
	return repository, catalog, err
}

// opened is a backup in its repository.
type opened struct {
	core.Backup
	repository *restic.Repository
	index      string // the id of its snapshot
}

// open returns the backup that from and service select, as in a backupindex.Choice.
func (s *Service) open(ctx context.Context, from, service string) (o opened, err error) {
	repository, catalog, err := s.list(ctx)
	if err != nil {
		return o, err
	}
	chosen, err := catalog.Choose(backupindex.Choice{From: from, ClusterID: s.Node.ClusterID(), Service: service})
	if err != nil {
		return o, err
	}
	indexes, _ := catalog.Snapshots(chosen.Name)
	o.repository, o.index = repository, indexes[len(indexes)-1]
	if recent := s.recent.Load(); recent != nil && recent.address == repository.Address &&
		recent.backup.Name == chosen.Name {
		o.Backup = recent.backup
		return o, nil
	}
	o.Backup, err = backupindex.Read(ctx, repository, chosen.Name)
	if err == nil {
		s.recent.Store(&recentIndex{address: repository.Address, backup: o.Backup})
	}
	return o, err
}

// indexFor is open for a restore. The request after a plan names the backup that was just read, and needs no restic.
func (s *Service) indexFor(ctx context.Context, from, service string) (core.Backup, error) {
	repository, _, err := s.Node.Open(ctx)
	if recent := s.recent.Load(); err == nil && recent != nil && recent.address == repository.Address &&
		recent.backup.Name == from && slices.Contains(recent.backup.Services, service) {
		return recent.backup, nil
	}
	o, err := s.open(ctx, from, service)
	return o.Backup, err
}

// mount puts a directory of a restic snapshot into the tree that users see.
type mount struct{ at, snapshot, dir string }

func (o *opened) mounts() []mount {
	all := []mount{{"cluster", o.index, "/"}}
	for _, part := range o.Parts {
		if part.Service == "" {
			all = append(all, mount{"nodes/" + part.Node, part.Snapshot, "/"})
		}
		for _, volume := range part.Volumes {
			m := mount{path.Join("volumes", part.Service, volume), part.Snapshot, "/" + volume}
			if part.Source != "" {
				m.dir = path.Join("/", part.Directory)
			}
			all = append(all, m)
		}
	}
	for _, image := range o.Images {
		all = append(all, mount{"images/" + string(image.Digest), image.Snapshot, "/"})
	}
	return all
}

// openAt opens the backup for a path of the tree. It returns the path as a mount, without a snapshot if it is in none.
func (s *Service) openAt(ctx context.Context, from, at string) (opened, mount, error) {
	at, service := path.Clean("/" + at)[1:], ""
	if below, is := strings.CutPrefix(at, "volumes/"); is {
		service, _, _ = strings.Cut(below, "/")
	}
	o, err := s.open(ctx, from, service)
	for _, m := range o.mounts() {
		if below, is := strings.CutPrefix(at+"/", m.at+"/"); is {
			return o, mount{at, m.snapshot, path.Join(m.dir, below)}, err
		}
	}
	return o, mount{at: at}, err
}

// Files returns a file of a backup, or the entries of a directory. Above the parts, it lists those.
func (s *Service) Files(ctx context.Context, from, at string) (core.BackupFiles, error) {
	o, place, err := s.openAt(ctx, from, at)
	list := core.BackupFiles{Backup: o.Name, Items: []core.BackupFile{}}
	if err != nil {
		return list, err
	}
	if place.snapshot == "" {
		for _, m := range o.mounts() {
			if place.at == "" || strings.HasPrefix(m.at, place.at+"/") {
				list.Items = append(list.Items, core.BackupFile{Path: m.at, Mode: fs.ModeDir.String(), Modified: o.Time})
			}
		}
		if len(list.Items) == 0 {
			return list, o.errNoFile(place.at)
		}
		return list, nil
	}
	files, err := o.repository.List(ctx, place.snapshot, place.dir)
	if err == nil && len(files) == 0 {
		err = o.errNoFile(place.at)
	}
	for _, f := range slices.DeleteFunc(files, func(f restic.File) bool { return f.Path == place.dir && f.Mode.IsDir() }) {
		list.Items = append(list.Items, core.BackupFile{
			Path: path.Join(place.at, strings.TrimPrefix(f.Path, place.dir)), Mode: f.Mode.String(), UID: f.UID, GID: f.GID,
			Bytes: f.Size, Modified: f.Modified,
		})
	}
	return list, err
}

// Download returns a function that writes a file of a backup, or a directory as a tar archive.
func (s *Service) Download(ctx context.Context, from, at string) (func(context.Context, io.Writer) error, error) {
	o, place, err := s.openAt(ctx, from, at)
	if err == nil && place.snapshot == "" {
		err = o.errNoFile(place.at)
	}
	return func(ctx context.Context, w io.Writer) error {
		return o.repository.Dump(ctx, place.snapshot, place.dir, w)
	}, err
}

func (o *opened) errNoFile(at string) error {
	return core.Errorf(core.CodeNotFound, "backup %s has no file %q", o.Name, at).
		WithHint("a path begins with volumes/SERVICE/VOLUME, nodes/NODE, images or cluster; see `instar backup files`")
}
