package repository

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const ownCluster = "c"

func day(number int) time.Time { return time.Date(2026, 3, number, 3, 0, 0, 0, time.UTC) }

func nameOf(number int) string { return backupindex.Name(day(number), "abcd") }

// store is a leader on day 20 with the volume db/data, and a repository in a directory. Its schedule keeps one backup.
// The host of each restic snapshot is its label in the tests: "3" is the index of day 3, and "3db" its data.
type store struct {
	*runner
	t     *testing.T
	repo  *restic.Repository
	today int
	files map[string][]string // that a snapshot has added, by label
}

func newStore(t *testing.T) *store {
	s := &store{t: t, today: 20, files: map[string][]string{}}
	s.repo = &restic.Repository{Access: restic.Access{Address: t.TempDir(), Password: "word"}}
	stored := state.New(coretest.NewStore())
	go func() { _ = stored.Run(t.Context()) }() // ends with the test

	node := &backups.Worker{State: stored, ClusterID: func() string { return ownCluster }}
	node.Access = func(context.Context, int) ([]byte, error) {
		return json.Marshal(backupindex.Secret{Access: s.repo.Access})
	}
	s.runner = &runner{
		Service: &Service{State: stored, Node: node, Now: func() time.Time { return day(s.today) }},
		term:    &loop.Term{Log: hclog.NewNullLogger()},
	}

	s.must(s.write(t.Context(), func(tx *state.Tx) error {
		state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db"})
		state.Volumes.Put(tx, "db/data", core.Volume{Format: 1, Service: "db", Name: "data", Node: "n1", Number: 1})
		state.BackupRepositories.Put(tx, core.BackupRepositoryObject, core.BackupRepository{
			Format: 1, Schedules: []core.BackupSchedule{{Name: "s", At: "@daily", Keep: core.BackupKeep{Last: 1}}},
		})
		return nil
	}))
	return s
}

func (s *store) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) edit(change func(*core.BackupRepository)) {
	_, err := s.update(s.t.Context(), core.VerbBackupAdvance.By("test", ""), func(r *core.BackupRepository) error {
		change(r)
		return nil
	})
	s.must(err)
}

func (s *store) stored() core.BackupRepository {
	stored, err := state.BackupRepository(s.State.View())
	s.must(err)
	return stored
}

// packsAndSnapshots returns paths below the repository.
func (s *store) packsAndSnapshots() (files []string) {
	for _, pattern := range []string{"snapshots/*", "data/*/*"} {
		found, err := filepath.Glob(filepath.Join(s.repo.Address, pattern))
		s.must(err)
		for _, file := range found {
			files = append(files, strings.TrimPrefix(file, s.repo.Address))
		}
	}
	return files
}

// save makes a restic snapshot of one file, and returns its id.
func (s *store) save(label, file string, content []byte, tags []string) string {
	before := s.packsAndSnapshots()
	saved, err := s.repo.Backup(s.t.Context(), restic.Source{
		Paths: []string{file}, Host: label, Tags: tags, Stream: func(_ context.Context, w io.Writer) error {
			_, err := w.Write(content)
			return err
		},
	})
	s.must(err)

	s.files[label] = slices.DeleteFunc(s.packsAndSnapshots(), func(f string) bool { return slices.Contains(before, f) })
	return saved.ID
}

// backUp saves a backup of today. It leaves out the tags of the index whose keys are in without.
func (s *store) backUp(label string, summary core.BackupSummary, without ...string) {
	earlier, err := s.readPredecessors(s.t.Context(), &core.BackupJob{Created: s.now()})
	s.must(err)
	b := core.Backup{Format: 1, BackupSummary: summary}
	b.Name, b.Time, b.Services = nameOf(s.today), s.now(), []string{"db"}

	rows := make([]byte, 10_000)
	_, _ = rand.Read(rows) // it never fails
	part := core.BackupPart{Service: "db", Volumes: []string{"data"}}
	part.Snapshot = s.save(label+"db", "rows", rows, backupindex.PartTags(b.ClusterID, b.Name, &part))
	b.Parts = []core.BackupPart{part}

	index, err := json.Marshal(b)
	s.must(err)
	tags := append(backupindex.IndexTags(&b), backupindex.OrderTag(earlier.order))
	s.save(label, backupindex.IndexFile, index, slices.DeleteFunc(tags, func(tag string) bool {
		key, _, _ := strings.Cut(tag, "=")
		return slices.Contains(without, key)
	}))
}

// copyOf returns another store that has only the snapshots with some labels.
func (s *store) copyOf(t *testing.T, labels string) *store {
	c := newStore(t)
	c.must(os.CopyFS(c.repo.Address, os.DirFS(s.repo.Address)))
	c.files = s.files
	for label := range c.files {
		if !slices.Contains(strings.Fields(labels), label) {
			c.must(os.Remove(c.snapshotFile(label)))
		}
	}
	return c
}

func (s *store) snapshotFile(label string) string { return s.repo.Address + s.files[label][0] }

// packs returns the two packs of a part.
func (s *store) packs(label string) (data, tree string) {
	data, tree = s.repo.Address+s.files[label][1], s.repo.Address+s.files[label][2]
	info, err := os.Stat(data)
	s.must(err)
	if info.Size() < 10_000 {
		return tree, data
	}
	return data, tree
}

// flip changes one bit of a file. A negative offset counts from its end.
func (s *store) flip(file string, offset int) {
	content, err := os.ReadFile(file)
	s.must(err)
	content[(offset+len(content))%len(content)] ^= 1
	s.must(os.WriteFile(file, content, 0o600))
}

// runJob runs a job as the loop does, and returns its failure or result.
func (s *store) runJob(job core.BackupJob) string {
	meta := core.VerbBackupAdvance.By("test", "")
	job.Format, job.Name, job.Created = 1, s.newJob(meta, job.Action).Name, s.now()
	if _, err := s.request(s.t.Context(), meta, job); err != nil {
		return err.Error()
	}

	s.run(s.t.Context(), job.Name)
	job, _ = state.BackupJobs.Get(s.State.View(), job.Name)
	if job.Failure != "" {
		return job.Failure
	}
	return job.Result
}

// restic runs restic without any code of instar.
func (s *store) restic(args ...string) []byte {
	s.t.Helper()
	var said bytes.Buffer
	cmd := exec.Command("restic", append(args, "--no-cache", "--no-lock", "-r", s.repo.Address)...)
	cmd.Env, cmd.Stderr = []string{"RESTIC_PASSWORD=" + s.repo.Password}, &said
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("restic %s: %v\n%s", args[0], err, &said)
	}
	return out
}

// labels returns restic's own list, sorted, without damage reports.
func (s *store) labels() (labels []string) {
	var all []struct{ Hostname string }
	s.must(json.Unmarshal(s.restic("snapshots", "--json"), &all))
	for _, snapshot := range all {
		if snapshot.Hostname != "instar" {
			labels = append(labels, snapshot.Hostname)
		}
	}
	slices.Sort(labels)
	return labels
}
