package simulate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/restickeys"
)

const password = "open sesame"

// store is the repository of backups. The judge reads it with restic alone.
type store struct {
	dir    string
	keys   *restickeys.Store
	repair func() error // ends its fault; nil: it has none

	files   []string            // of its snapshots, at the last reading
	indexes []string            // their ids, the oldest first
	backups []place             // that have data of db, the oldest first
	writes  map[string][]string // by the id of a part
}

// part is a snapshot of restic.
type part struct {
	ID   string
	Time time.Time
	Tags []string
}

func (p *part) backup() string {
	for _, tag := range p.Tags {
		if name, found := strings.CutPrefix(tag, "backup="); found {
			return name
		}
	}
	return ""
}

func (s *store) restic(ctx context.Context, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, "restic", append(args, "--no-cache", "--no-lock", "--repo", s.dir)...)
	command.Env = []string{"RESTIC_PASSWORD=" + password}
	return command.Output()
}

// read updates what is known of the backups. A fault or a prune may be in the way; then the last reading stays.
func (s *store) read(ctx context.Context) {
	files, _ := filepath.Glob(filepath.Join(s.dir, "snapshots/*")) // the pattern is valid
	if s.repair != nil || slices.Equal(files, s.files) {
		return
	}

	var parts []part
	text, err := s.restic(ctx, "snapshots", "--json")
	if err != nil || json.Unmarshal(text, &parts) != nil {
		return
	}
	slices.SortFunc(parts, func(a, b part) int { return a.Time.Compare(b.Time) })

	s.files, s.indexes, s.backups = files, nil, nil
	data := map[string][]string{} // by backup: the ids of the parts of db
	for _, p := range parts {
		switch {
		case slices.Contains(p.Tags, "service="+db):
			data[p.backup()] = append(data[p.backup()], p.ID)
		case slices.Contains(p.Tags, "index"):
			s.indexes = append(s.indexes, p.ID)
			s.addBackup(ctx, p.backup(), data[p.backup()])
		}
	}
}

// addBackup looks for the writes in each part. There are several if a failover has left an unused volume on its node.
func (s *store) addBackup(ctx context.Context, name string, ids []string) {
	for _, id := range ids {
		if _, isKnown := s.writes[id]; !isKnown {
			text, err := s.restic(ctx, "dump", id, "/data/numbers")
			if err != nil {
				continue
			}
			s.writes[id] = strings.Fields(string(text))
		}

		s.backups = append(s.backups, place{kind: inBackup, name: name, writes: s.writes[id]})
		return
	}

	if len(ids) > 0 {
		s.files = nil // the next reading tries again
	}
}

// breakStore makes "all" of the store unreadable, or only the "index" of its oldest backup.
func (w *world) breakStore(_ context.Context, what string) error {
	s := &w.store
	switch {
	case s.repair != nil || len(s.indexes) == 0:
		return nil
	case what == "all":
		s.repair = func() error { return unix.Unmount(s.dir, unix.MNT_DETACH) }
		return unix.Mount("store", s.dir, "tmpfs", unix.MS_RDONLY, "")
	}

	// The open file does not bring back an index that is removed meanwhile.
	path := filepath.Join(s.dir, "snapshots", s.indexes[0])
	whole, readErr := os.ReadFile(path)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || readErr != nil {
		return errors.Join(err, readErr)
	}
	s.repair = func() error {
		_, err := file.Write(whole)
		return errors.Join(err, file.Close(), w.evict(filepath.Base(path)))
	}
	return errors.Join(file.Truncate(100), w.evict(filepath.Base(path)))
}

// evict removes a snapshot of restic from the caches of all nodes.
func (w *world) evict(id string) error {
	files, err := filepath.Glob(w.file("*/restic/*/snapshots/*/" + id))
	for _, file := range files {
		err = errors.Join(err, os.RemoveAll(file))
	}
	return err
}

func (s *store) heal() error {
	repair := s.repair
	s.repair = nil
	if repair == nil {
		return nil
	}
	return repair()
}

// judgeBackups fetches the data of each backup that is listed as complete.
func (p *player) judgeBackups(ctx context.Context) error {
	api := p.api()
	if _, err := api.BackupRepository(ctx); err != nil {
		return nil //nolint:nilerr // this cluster has no backups
	}
	listed, err := api.Backups(ctx)
	if err != nil {
		return violated("backup", "there is no list: %v", err)
	}

	complete := map[string]bool{}
	for _, b := range listed {
		complete[b.Name] = len(b.Lacks) == 0
		if !complete[b.Name] || !slices.Contains(b.Services, db) {
			continue
		}
		var text strings.Builder
		if err := api.DownloadBackupFile(ctx, &text, b.Name, fmt.Sprintf("volumes/%s/data/numbers", db)); err != nil {
			return violated("backup", "%s is listed as complete, but: %v", b.Name, err)
		}

		data := p.judge.data[db]
		got, variable := data.valueOf(strings.Fields(text.String())), p.backups[b.Name]
		if variable != "" && !slices.Contains(data.saved[variable], got) {
			return violated("backup", "%s has [%s]; allowed: %q", b.Name, got, data.saved[variable])
		}
	}

	for name := range p.backups {
		if !complete[name] && !slices.Contains(p.custody.named, name) {
			return violated("backup", "%s was complete, and no command has removed it", name)
		}
	}
	return nil
}

// hasDrills reports whether the programs are of level 11, or newer.
func (w *world) hasDrills(ctx context.Context) bool {
	return strings.Contains(w.instar(ctx, 0, parseStep("backup -help"), patience).stdout, "drill")
}

// judgeDrill demands that the drill of a bad day passes. It has a new backup, from after the repair of a loss.
func (p *player) judgeDrill(s Step, r result) error {
	mustPass := s.has("drill") && p.isHealed() && p.answers[db]
	if mustPass && r.exit == exitFailed {
		return violated("drill", "%s serves, but the drill of its new backup fails: %s%s", db, r.stdout, r.stderr)
	}
	return nil
}

// createStore makes an empty repository.
func (w *world) createStore() (err error) {
	w.store = store{dir: w.file("backups"), writes: map[string][]string{}}
	w.store.keys, err = restickeys.Create(w.store.dir, password, w.file("path"))
	return err
}

func (s *store) close() error {
	if s.keys == nil {
		return nil
	}
	return errors.Join(s.heal(), s.keys.Close())
}
