package repository

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// newHistory has the backups of the days 1, 2, 33, 4, 5, 6 and 7, made in this order, and a foreign snapshot.
// 1 has the tags of an older version. 5 lacks secrets, 6 was made by hand, and 7 by another cluster.
func newHistory(t *testing.T) *store {
	need.Program(t, "restic")
	s := newStore(t)
	s.must(s.repo.Init(t.Context()))
	s.save("foreign", "file", []byte("text"), nil)

	for _, s.today = range []int{1, 2, 33, 4, 5, 6, 7} {
		b := core.BackupSummary{ClusterID: ownCluster, Schedule: "s"}
		var without []string
		switch s.today {
		case 1:
			without = []string{"part", "order"}
		case 5:
			b.Lacks = []string{core.SecretsContent}
		case 6:
			b.Schedule = ""
		case 7:
			b.ClusterID = "another"
		}
		s.backUp(strconv.Itoa(s.today), b, without...)
	}
	return s
}

// drilled records a good drill of day 1, and the outcome of the latest one.
func drilled(outcome core.DrillOutcome) func(*store) {
	return func(s *store) {
		last := core.LastDrill{ServiceDrill: core.ServiceDrill{Outcome: outcome}, GoodBackup: nameOf(1)}
		s.edit(func(r *core.BackupRepository) { r.Drills = map[string]core.LastDrill{"db": last} })
	}
}

// damaged changes the data of a part, and runs a check.
func damaged(label string) func(*store) {
	return func(s *store) {
		data, _ := s.packs(label)
		s.flip(data, 100)
		if said := s.runJob(core.BackupJob{Action: core.BackupCheck, Percent: 100}); !strings.Contains(said, "1 backup (") {
			s.t.Fatal(said)
		}
	}
}

func TestI15WhatPruneAndRemoveDelete(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	const three = "1 1db 2 2db 4 4db"
	history := newHistory(t)
	appendOnly := func(s *store) { s.edit(func(r *core.BackupRepository) { r.AppendOnly = true }) }
	paused := func(s *store) { s.edit(func(r *core.BackupRepository) { r.Paused = true }) }
	failedCheck := func(s *store) { s.must(s.noteDamage(s.t.Context(), "errors")) }
	drilledAndDamaged := func(s *store) { drilled(core.DrillPassed)(s); damaged("1db")(s) }

	for name, c := range map[string]struct {
		has           string
		arrange       func(*store)
		remove        int // the day; 0: a prune
		deletes, says string
	}{
		"only those of the schedule": {three + " 6 6db 7 7db foreign", nil, 0, "1 1db 2 2db", "deleted 2"},
		"the newest is incomplete":   {"2 2db 4 4db 5 5db", nil, 0, "2 2db", "deleted 1"},
		"the newest has lost a part": {"1 1db 2 4", nil, 0, "2", "deleted 1"},
		"parts without an index":     {"1db 2 2db 4db 7db", nil, 0, "1db", "deleted 0"},
		"the clock was ahead":        {"2 2db 33 33db 4 4db", nil, 0, "2 2db 33 33db", "deleted 2"},
		"a part after a wrong clock": {"33 33db 4db", nil, 0, "", "no backup has expired"},
		"a failed drill":             {three, drilled(core.DrillFailed), 0, "2 2db", "good drill"},
		"a failed check":             {three, failedCheck, 0, "", "a check has failed"},
		"append-only":                {three, appendOnly, 0, "", "append-only"},
		"paused":                     {three, paused, 0, "", "paused"},

		"remove one":                  {three + " 5db", nil, 2, "2 2db", "deleted 1"},
		"remove the misdated":         {"33 33db 4 4db", nil, 33, "33 33db", "deleted 1"},
		"remove the newest":           {"33 33db 4 4db", nil, 4, "", "newest complete"},
		"remove the newest volume":    {"4 4db 5 5db", nil, 5, "", "has volume db/data"},
		"remove the last good drill":  {three, drilled(core.DrillFailed), 1, "", "good drill"},
		"remove the newest undamaged": {three, damaged("4db"), 2, "", "newest complete"},
		"remove the damaged":          {three, damaged("4db"), 4, "4 4db", "deleted 1"},
		"remove a damaged good drill": {three, drilledAndDamaged, 1, "", "good drill"},
		"remove with unknown damage":  {three, failedCheck, 2, "", "last good backup"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := history.copyOf(t, c.has)
			if c.arrange != nil {
				c.arrange(s)
			}

			job := core.BackupJob{Action: core.BackupPrune}
			if c.remove != 0 {
				job.Backup = nameOf(c.remove)
			}
			if said := s.runJob(job); !strings.Contains(said, c.says) {
				t.Errorf("the job says %q, want %q", said, c.says)
			}

			isDeleted := func(label string) bool { return slices.Contains(strings.Fields(c.deletes), label) }
			want := slices.DeleteFunc(slices.Sorted(strings.FieldsSeq(c.has)), isDeleted)
			if got := s.labels(); !slices.Equal(got, want) {
				t.Errorf("restic lists %v, want %v", got, want)
			}
			if c.deletes != "" {
				s.restic("check", "--read-data")
			}
		})
	}

	t.Run("remove that of another cluster", func(t *testing.T) {
		if _, err := history.Remove(t.Context(), core.Meta{}, nameOf(7)); !core.IsNotFound(err) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("an index cannot be read", func(t *testing.T) {
		s := history.copyOf(t, three)
		s.flip(s.snapshotFile("4"), 20)
		said := s.runJob(core.BackupJob{Action: core.BackupPrune})
		s.flip(s.snapshotFile("4"), 20)
		if got := strings.Join(s.labels(), " "); got != three || !strings.Contains(said, "nothing is deleted") {
			t.Errorf("restic lists %s; the job says %q", got, said)
		}
	})
}

// Retention, the restore of a service, and that of a site must choose the same backup.
func TestAllSearchesAvoidEachKindOfDamage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	history := newHistory(t)
	for name, harm := range map[string]func(s *store, data, tree string){
		"changed data":   func(s *store, data, _ string) { s.flip(data, 100) },
		"changed tree":   func(s *store, _, tree string) { s.flip(tree, 30) },
		"changed header": func(s *store, data, _ string) { s.flip(data, -10) },
		"lost data":      func(s *store, data, _ string) { s.must(os.Remove(data)) },
		"cut data":       func(s *store, data, _ string) { s.must(os.Truncate(data, 500)) },
		"lost part":      func(s *store, _, _ string) { s.must(os.Remove(s.snapshotFile("5db"))) },
		"data not in the index": func(s *store, data, _ string) {
			s.must(os.Remove(data))
			s.must(s.repo.RepairIndex(s.t.Context()))
		},
		"tree not in the index": func(s *store, _, tree string) {
			s.must(os.Remove(tree))
			s.must(s.repo.RepairIndex(s.t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := history.copyOf(t, "33 33db 4 4db 5 5db")
			data, tree := s.packs("5db")
			harm(s, data, tree)
			check := core.BackupJob{Action: core.BackupCheck}
			if strings.HasPrefix(name, "changed") { // restic would try for a minute to read the others
				check.Percent = 100
			}
			t.Log(s.runJob(check))

			catalog, err := backupindex.List(t.Context(), s.repo)
			s.must(err)
			ofService, err := catalog.Choose(backupindex.Choice{Service: "db"})
			s.must(err)
			last, err := catalog.Read(t.Context(), s.repo, nameOf(5))
			s.must(err)
			ofSite, err := catalog.History(s.repo, &last).NewestWith(t.Context(), "db", core.VolumeContent("db/data"))
			s.must(err)

			got := []string{catalog.NewestWith(ownCluster, "db/data"), ofService.Name, ofSite.Name}
			if !slices.Equal(got, slices.Repeat([]string{nameOf(4)}, 3)) || len(last.Damaged) != 1 {
				t.Fatalf("chosen: %v; damaged: %v", got, last.Damaged)
			}
			s.restic("dump", ofSite.Parts[0].Snapshot, "/rows")
		})
	}
}
