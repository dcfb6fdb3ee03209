package backupindex

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

func day(number int) time.Time { return time.Date(2026, 3, number, 0, 0, 0, 0, time.UTC) }

func nameOf(number int) string { return Name(day(number), "abcd") }

// catalogOf makes a backup of each text, one a day from day 1. A text names volumes of db, of which files has a source.
// "-data" has failed, and "?data" was lost later. "old": the index names no parts. "cut": there is no index.
func catalogOf(backups ...string) (c Catalog) {
	for i, text := range backups {
		b := core.Backup{BackupSummary: core.BackupSummary{Name: nameOf(i + 1), ClusterID: "c", Time: day(i + 1)}}
		for word := range strings.FieldsSeq(text) {
			volume := strings.TrimLeft(word, "-?")
			part := core.BackupPart{Service: "db", Volumes: []string{volume}, Snapshot: fmt.Sprint(i+1, volume)}
			if volume == "files" {
				part.Source = "/files"
			}
			switch {
			case word == "old", word == "cut":
				continue
			case word[0] == '-':
				b.Lacks = append(b.Lacks, part.Text())
				continue
			case word[0] != '?':
				c = append(c, restic.Snapshot{ID: part.Snapshot, Tags: PartTags("c", b.Name, &part)})
			}
			b.Parts, b.Services = append(b.Parts, part), []string{"db"}
		}

		if strings.Contains(text, "old") {
			b.Parts = nil
		}
		if !strings.Contains(text, "cut") {
			c = append(c, restic.Snapshot{ID: fmt.Sprint(i+1, "index"), Tags: IndexTags(&b)})
		}
	}
	return c
}

func TestBackupLacksItsLostParts(t *testing.T) {
	for backup, want := range map[string]string{
		"data files": "", "?data files": "volume db/data", "?data -files": "volume db/files,volume db/data",
		"old data": "", "old files": "", "old ?data": "volumes of db",
	} {
		if got := catalogOf(backup).Backups("c")[0].Lacks; strings.Join(got, ",") != want {
			t.Errorf("%q lacks %q", backup, got)
		}
	}
}

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		first, second, from, volume string
		want                        int
	}{
		{"data files", "-data files", "", "", 1},
		{"data files", "?data files", "", "", 1},
		{"old data", "old ?data", "", "", 1},
		{"data files", "data -files", "", "", 2},
		{"data unused", "data -unused", "", "", 2},
		{"-data files", "-data files", "", "", 2},
		{"data files", "-data files", nameOf(2), "", 2},
		{"data files", "-data files", "", "files", 2},
		{"data files", "data -files", "", "files", 1},
	} {
		got, err := catalogOf(c.first, c.second).Choose(Choice{From: c.from, Service: "db", Volume: c.volume})
		if err != nil || got.Name != nameOf(c.want) {
			t.Errorf("%+v: %s, %v", c, got.Name, err)
		}
	}
}

func TestNewestWith(t *testing.T) {
	c := catalogOf("data", "data -files", "files", "?data files", "-data files", "cut data")
	if got := c.NewestWith("c", "db/data"); got != nameOf(2) || c.NewestWith("another", "db/data") != "" {
		t.Errorf("got %s", got)
	}
}

func TestI15PartWithoutIndexStaysUntilItsDataIsSavedAgain(t *testing.T) {
	for _, c := range []struct{ first, second, services, want string }{
		{"cut data files", "data files", "db", "1data 1files"},
		{"cut data files", "-data files", "db", "1files"},
		{"cut data", "?data", "db", ""},
		{"cut data", "", "", "1data"},
		{"data", "cut data", "", ""},
	} {
		got := catalogOf(c.first, c.second).Abandoned("c", strings.Fields(c.services), day(9))
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestOrderDoesNotDependOnTheClock(t *testing.T) {
	for _, c := range []struct {
		days        []int // of the clock, in the order of the backups
		until, want int   // until 0: the newest
	}{
		{[]int{1, 31, 3, 4}, 0, 4},
		{[]int{31, 21, 3}, 0, 3},
		{[]int{5, 6, -900}, 0, -900},
		{[]int{1, 31, 3, 4}, 3, 3},
		{[]int{1, 31, 3, 4}, 2, 1},
		{[]int{1, 31, 3, 4}, 40, 4},
		{[]int{5, 6, -900, 8}, 5, 5},
	} {
		var all Catalog
		for _, number := range c.days {
			b := core.Backup{BackupSummary: core.BackupSummary{Name: nameOf(number), ClusterID: "c", Time: day(number)}}
			all = append(all, restic.Snapshot{Tags: append(IndexTags(&b), OrderTag(all.NextOrder("c", b.Time)))})
		}

		var want Choice
		if c.until != 0 {
			want.From = day(c.until).Format(time.RFC3339)
		}
		if got, err := all.Choose(want); err != nil || got.Name != nameOf(c.want) {
			t.Errorf("%+v: %s, %v", c, got.Name, err)
		}
	}
}
