package repository

import (
	"context"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
)

// recentIndex is an index with the address of its repository.
type recentIndex struct {
	address string
	backup  core.Backup
	listed  time.Time // when the repository had all its parts; zero: unknown
}

func (i *recentIndex) isOf(repository *restic.Repository, name string) bool {
	return i != nil && i.address == repository.Address && i.backup.Name == name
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
func (s *Service) open(ctx context.Context, from, service string) (opened, error) {
	return s.openChoice(ctx, backupindex.Choice{From: from, Service: service})
}

func (s *Service) openChoice(ctx context.Context, want backupindex.Choice) (o opened, err error) {
	o.repository, _, err = s.Node.Open(ctx)
	if err != nil {
		return o, err
	}
	catalog, err := backupindex.ListFor(ctx, o.repository, want.From)
	if err != nil {
		return o, err
	}

	want.ClusterID = s.Node.ClusterID()
	chosen, err := catalog.Choose(want)
	if err != nil {
		return o, err
	}
	indexes, _ := catalog.Snapshots(chosen.Name)
	o.index = indexes[len(indexes)-1]

	index := recentIndex{address: o.repository.Address}
	if recent := s.recent.Load(); recent.isOf(o.repository, chosen.Name) {
		index.backup = recent.backup
	} else {
		index.backup, err = catalog.ReadSaved(ctx, o.repository, chosen.Name)
	}
	if err != nil {
		return o, err
	}

	o.Backup = catalog.WithoutLostParts(index.backup)
	if len(o.Missing) == len(index.backup.Missing) {
		index.listed = s.now()
	}
	s.recent.Store(&index)
	return o, nil
}

// indexFor is open for a restore. The request after a plan names the backup that was just read, and needs no restic.
func (s *Service) indexFor(ctx context.Context, want backupindex.Choice) (core.Backup, error) {
	repository, _, err := s.Node.Open(ctx)
	recent := s.recent.Load()
	wasJustRead := err == nil && recent.isOf(repository, want.From) && s.now().Sub(recent.listed) < time.Minute
	if wasJustRead && want.HasData(recent.backup.Services) {
		return recent.backup, nil
	}
	o, err := s.openChoice(ctx, want)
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
	at, want := path.Clean("/" + at)[1:], backupindex.Choice{From: from}
	if below, is := strings.CutPrefix(at, "volumes/"); is {
		want.Service, below, _ = strings.Cut(below, "/")
		want.Volume, _, _ = strings.Cut(below, "/")
	}
	o, err := s.openChoice(ctx, want)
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
// data names the file and its backup.
func (s *Service) Download(
	ctx context.Context, from, at string,
) (data string, write func(context.Context, io.Writer) error, _ error) {
	o, place, err := s.openAt(ctx, from, at)
	if err == nil && place.snapshot == "" {
		err = o.errNoFile(place.at)
	}
	if err != nil {
		return "", nil, err
	}
	return place.at + " of backup " + o.Name, func(ctx context.Context, w io.Writer) error {
		return o.repository.Dump(ctx, place.snapshot, place.dir, w)
	}, nil
}

func (o *opened) errNoFile(at string) error {
	return core.Errorf(core.CodeNotFound, "backup %s has no file %q", o.Name, at).
		WithHint("a path begins with volumes/SERVICE/VOLUME, nodes/NODE, images or cluster; see `instar backup files`")
}
