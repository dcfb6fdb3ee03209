// Package backupindex is the layout of instar's backups in a restic repository, which docs/backups.md describes for
// users. Each part of a backup is a restic snapshot. The index is one more, and is saved last: without it, the parts
// are no backup. Its tags repeat its summary, so that one call of restic lists all backups.
package backupindex

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

// The files in the snapshot of an index.
const (
	IndexFile = "backup.json"      // a core.Backup
	StateFile = "state.instar"     // a snapshot file with artifacts, not compressed, so that restic deduplicates it
	KeyFile   = "recovery-key.age" // Secret.LockedKey
)

const (
	ownTag   = "instar" // the repository may have snapshots of other programs
	indexTag = "index"
)

var namePattern = regexp.MustCompile(`^\d{8}t\d{6}z-[a-z0-9]{4}$`)

// Name returns the name of a backup. random keeps it apart from those of other clusters in the repository.
func Name(at time.Time, random string) string {
	return strings.ToLower(at.UTC().Format("20060102T150405Z") + "-" + random[:4])
}

// IsName reports whether a text has the form of a backup's name.
func IsName(text string) bool { return namePattern.MatchString(text) }

// PartTags returns the tags of a part of a backup.
func PartTags(clusterID, backup string, p *core.BackupPart) []string {
	tags := []string{ownTag, "cluster-id=" + clusterID, "backup=" + backup}
	switch {
	case p.Service == "":
		return append(tags, "node="+p.Node)
	case p.Source != "":
		return append(tags, "source="+core.VolumeID(p.Service, p.Volumes[0]))
	}
	return append(tags, "service="+p.Service)
}

// ImageFile is the only file in the part of an image: the export of its driver.
const ImageFile = "image.tar"

// ImageTag returns the tag of all parts that have an image.
func ImageTag(image core.Digest) string { return "image=" + string(image) }

// ImageTags returns the tags of the part of an image.
func ImageTags(s *core.BackupSummary, image core.Digest) []string {
	return []string{ownTag, "cluster-id=" + s.ClusterID, "backup=" + s.Name, ImageTag(image)}
}

// Tags returns the tags of an index.
func Tags(s *core.BackupSummary) []string {
	tags := []string{
		ownTag, indexTag, "cluster-id=" + s.ClusterID, "backup=" + s.Name, "cluster=" + s.Cluster,
		"time=" + s.Time.Format(time.RFC3339Nano), "bytes=" + strconv.FormatInt(s.Bytes, 10),
	}
	if s.Schedule != "" {
		tags = append(tags, "schedule="+s.Schedule)
	}
	for _, service := range s.Services {
		tags = append(tags, "has="+service)
	}
	for _, what := range s.Lacks {
		tags = append(tags, "lacks="+what)
	}
	return tags
}

// Catalog has instar's snapshots in a repository.
type Catalog []restic.Snapshot

// List reads the catalog of a repository.
func List(ctx context.Context, r *restic.Repository) (Catalog, error) {
	return r.Snapshots(ctx, ownTag)
}

func isIndex(s *restic.Snapshot) bool { return slices.Contains(s.Tags, indexTag) }

// Backups returns the backups of a cluster, the newest first; without an id, those of all clusters.
func (c Catalog) Backups(clusterID string) []core.BackupSummary {
	all := []core.BackupSummary{}
	for _, s := range c {
		if !isIndex(&s) || clusterID != "" && s.Value("cluster-id") != clusterID {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, s.Value("time"))
		if err != nil { // a user has changed the tag
			at = s.Time
		}
		size, _ := strconv.ParseInt(s.Value("bytes"), 10, 64) // only shown
		all = append(all, core.BackupSummary{
			Name: s.Value("backup"), Cluster: s.Value("cluster"), ClusterID: s.Value("cluster-id"), Time: at,
			Schedule: s.Value("schedule"), Services: s.Values("has"), Lacks: s.Values("lacks"), Bytes: size,
		})
	}
	slices.SortFunc(all, func(a, b core.BackupSummary) int {
		return cmp.Or(b.Time.Compare(a.Time), strings.Compare(b.Name, a.Name))
	})
	// A new leader can have saved an index once more.
	return slices.CompactFunc(all, func(a, b core.BackupSummary) bool { return a.Name == b.Name })
}

// Snapshots returns the ids of the indexes and of the parts of backups.
func (c Catalog) Snapshots(backups ...string) (indexes, parts []string) {
	for _, s := range c {
		switch {
		case !slices.Contains(backups, s.Value("backup")):
		case isIndex(&s):
			indexes = append(indexes, s.ID)
		default:
			parts = append(parts, s.ID)
		}
	}
	return indexes, parts
}

// Abandoned returns the names of a cluster's backups that have parts but no index, and are older than its newest one.
func (c Catalog) Abandoned(clusterID string) (names []string) {
	backups := c.Backups(clusterID)
	for _, s := range c {
		name := s.Value("backup")
		if s.Value("cluster-id") == clusterID && len(backups) > 0 && IsName(name) && name < backups[0].Name &&
			!slices.Contains(names, name) &&
			!slices.ContainsFunc(backups, func(b core.BackupSummary) bool { return b.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}

// Choice selects a backup.
type Choice struct {
	// From is a name, or a time in RFC 3339 for the newest backup up to it; empty: the newest one.
	From      string
	ClusterID string // empty: any. A name finds the backup of another cluster, too
	Service   string // whose data it must have; empty: none
}

// Choose returns the backup that a choice selects.
func (c Catalog) Choose(want Choice) (core.BackupSummary, error) {
	until, err := time.Parse(time.RFC3339, want.From)
	isTime, what := err == nil, "backup"
	switch {
	case IsName(want.From):
		want.ClusterID, what = "", "backup "+want.From
	case isTime:
		what = "backup up to " + want.From
	case want.From != "":
		return core.BackupSummary{}, core.Errorf(core.CodeInvalid, "%q is neither the name of a backup nor a time",
			want.From).WithHint("examples: 20261228t030000z-k3f9, 2026-12-28T08:00:00Z")
	}
	for _, b := range c.Backups(want.ClusterID) {
		fits := want.From == "" || b.Name == want.From || isTime && !b.Time.Truncate(time.Second).After(until)
		if fits && (want.Service == "" || slices.Contains(b.Services, want.Service)) {
			return b, nil
		}
	}
	if want.ClusterID != "" {
		what += " of this cluster"
	}
	if want.Service != "" {
		what += " with data of " + strconv.Quote(want.Service)
	}
	return core.BackupSummary{}, core.Errorf(core.CodeNotFound, "the repository has no %s", what).
		WithHint("`instar backup list` lists the backups")
}

// Read returns the index of a backup.
func Read(ctx context.Context, r *restic.Repository, name string) (backup core.Backup, err error) {
	data, err := r.ReadLatest(ctx, "/"+IndexFile, indexTag, "backup="+name)
	if err != nil {
		return backup, err
	}
	if err := json.Unmarshal(data, &backup); err != nil {
		return backup, core.Errorf(core.CodeCorrupt, "the index of backup %s does not decode: %w", name, err)
	}
	if backup.Format != core.Format {
		return backup, core.Errorf(core.CodeUnsupported, "backup %s has format %d, and this instar reads format %d",
			name, backup.Format, core.Format).WithHint("use a newer version of instar")
	}
	for _, part := range backup.Parts { // the names become paths
		for _, volume := range part.Volumes {
			if core.CheckName("volume", volume) != nil {
				return backup, core.Errorf(core.CodeCorrupt, "the index of backup %s has the volume %q", name, volume)
			}
		}
	}
	return backup, nil
}
