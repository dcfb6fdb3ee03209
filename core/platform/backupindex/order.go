package backupindex

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

// A clock can be wrong, so the tag with this key orders the backups of a cluster. It has the time of the backup, or a
// moment after the order of the previous one if that is later. The number of a record would not do: a restored cluster
// uses numbers again, and the tags of older versions have only a time.
const orderKey = "order"

// OrderTag returns the tag of an index for a result of NextOrder.
func OrderTag(order time.Time) string { return orderKey + "=" + order.Format(time.RFC3339Nano) }

// NextOrder returns the order of a new backup of a cluster, which begins at a time.
func (c Catalog) NextOrder(clusterID string, at time.Time) time.Time {
	if all := c.indexes(clusterID); len(all) > 0 && !at.After(orderOf(&all[0])) {
		return orderOf(&all[0]).Add(time.Nanosecond)
	}
	return at
}

func timeOf(index *restic.Snapshot) time.Time {
	at, err := time.Parse(time.RFC3339Nano, index.Value("time"))
	if err != nil { // a user has changed the tag
		return index.Time
	}
	return at
}

func orderOf(index *restic.Snapshot) time.Time {
	order, err := time.Parse(time.RFC3339Nano, index.Value(orderKey))
	if err != nil {
		return timeOf(index)
	}
	return order
}

// indexes returns the index of each backup of a cluster, the newest first; without an id, those of all clusters.
func (c Catalog) indexes(clusterID string) (all Catalog) {
	isListed := map[string]bool{} // a new leader can have saved an index once more, and the later one counts
	for _, s := range slices.Backward(c) {
		isWanted := isIndex(&s) && (clusterID == "" || s.Value("cluster-id") == clusterID)
		if name := s.Value("backup"); isWanted && !isListed[name] {
			all, isListed[name] = append(all, s), true
		}
	}

	slices.SortStableFunc(all, func(a, b restic.Snapshot) int {
		return cmp.Or(orderOf(&b).Compare(orderOf(&a)), strings.Compare(b.Value("backup"), a.Value("backup")))
	})
	return all
}

// upTo returns the backups up to a time, the newest first. One whose clock was behind seems to be among them, so it
// leaves out those that follow a later one.
func upTo(backups []core.BackupSummary, until time.Time) []core.BackupSummary {
	isLater := func(b core.BackupSummary) bool { return b.Time.Truncate(time.Second).After(until) }
	closest := -1
	for i, b := range backups {
		if !isLater(b) && (closest < 0 || b.Time.After(backups[closest].Time)) {
			closest = i
		}
	}

	for closest > 0 && !isLater(backups[closest-1]) {
		closest--
	}
	return slices.DeleteFunc(backups[max(closest, 0):], isLater)
}

func position(backups []core.BackupSummary, name string) int {
	return slices.IndexFunc(backups, func(b core.BackupSummary) bool { return b.Name == name })
}
