package backupindex

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/instarhq/instar/core/platform/restic"
)

const (
	reportKey  = "damage-report" // its value is the number of the report
	damagedTag = "damaged"       // List adds it to snapshots, only in memory
)

// DamageReport has what checks have found. It is in the tags of a restic snapshot of its own, so the restore of a lost
// site reads it, too. Each report replaces the earlier ones.
type DamageReport struct {
	Packs     []string // whose content has changed, and which are still in the repository
	Snapshots []string // that need damaged data, by their first 8 digits
	number    int
}

// IsEmpty reports whether no damage is known.
func (d *DamageReport) IsEmpty() bool { return len(d.Packs)+len(d.Snapshots) == 0 }

// reportNumber returns 0 for a snapshot that is no report.
func reportNumber(s *restic.Snapshot) int {
	number, _ := strconv.Atoi(s.Value(reportKey))
	return number
}

// Damage returns the latest report.
func (c Catalog) Damage() (latest DamageReport) {
	for _, s := range c {
		if number := reportNumber(&s); number > latest.number {
			latest = DamageReport{Packs: s.Values("pack"), Snapshots: s.Values("snapshot"), number: number}
		}
	}
	return latest
}

// ReplacedReports returns the ids of all reports but the latest.
func (c Catalog) ReplacedReports() (ids []string) {
	latest := c.Damage().number
	for _, s := range c {
		if number := reportNumber(&s); number > 0 && number < latest {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// SaveDamage saves a report, unless the latest one says the same.
func (c Catalog) SaveDamage(ctx context.Context, r *restic.Repository, report DamageReport) error {
	latest := c.Damage()
	if slices.Equal(latest.Packs, report.Packs) && slices.Equal(latest.Snapshots, report.Snapshots) {
		return nil
	}

	tags := []string{ownTag, reportKey + "=" + strconv.Itoa(latest.number+1)}
	for _, id := range report.Packs {
		tags = append(tags, "pack="+id)
	}
	for _, id := range report.Snapshots {
		tags = append(tags, "snapshot="+id)
	}

	// A text that the repository has already could be in a damaged pack.
	write := func(_ context.Context, w io.Writer) error {
		_, err := fmt.Fprintln(w, "The tags of this snapshot name damaged packs and snapshots.", rand.Text())
		return err
	}
	_, err := r.Backup(ctx, restic.Source{Paths: []string{"damage.txt"}, Host: ownTag, Tags: tags, Stream: write})
	return err
}

// WithDamage returns a catalog in which exactly these snapshots count as damaged.
func (c Catalog) WithDamage(snapshots []string) Catalog {
	c = slices.Clone(c)
	for i := range c {
		s := &c[i]
		s.Tags = slices.DeleteFunc(slices.Clone(s.Tags), func(tag string) bool { return tag == damagedTag })
		if slices.Contains(snapshots, fmt.Sprintf("%.8s", s.ID)) {
			s.Tags = append(s.Tags, damagedTag)
		}
	}
	return c
}

// HasDamageBeside reports whether a snapshot is damaged that has none of these ids.
func (c Catalog) HasDamageBeside(ids []string) bool {
	return slices.ContainsFunc(c, func(s restic.Snapshot) bool { return isDamaged(s) && !slices.Contains(ids, s.ID) })
}

func isDamaged(s restic.Snapshot) bool { return slices.Contains(s.Tags, damagedTag) }

func (c Catalog) undamaged() Catalog { return slices.DeleteFunc(slices.Clone(c), isDamaged) }
