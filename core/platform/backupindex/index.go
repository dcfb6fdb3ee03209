// Package backupindex is the layout of instar's backups in a restic repository, which docs/data/backups.md describes
// for users. Each part of a backup is a restic snapshot. The index is one more, and is saved last: without it, the
// parts are no backup. Its tags repeat its summary, so that a list of backups opens none of them.
package backupindex

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/sdk/kit/english"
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
	for _, service := range append([]string{p.Service}, p.StandsFor...) {
		tags = append(tags, "service="+service)
	}
	return tags
}

// ImageFile is the only file in the part of an image: the export of its driver.
const ImageFile = "image.tar"

// ImageTag returns the tag of all parts that have an image.
func ImageTag(image core.Digest) string { return "image=" + string(image) }

// ImageTags returns the tags of the part of an image.
func ImageTags(s *core.BackupSummary, image core.Digest) []string {
	return []string{ownTag, "cluster-id=" + s.ClusterID, "backup=" + s.Name, ImageTag(image)}
}

// summaryTags returns the tags of an index that repeat its summary.
func summaryTags(s *core.BackupSummary) []string {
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

// Catalog has instar's snapshots in a repository, the oldest first.
type Catalog []restic.Snapshot

// List reads the catalog of a repository. If it cannot read all of it, it returns the rest, and an error with
// restic.ErrUnreadable. Only a whole catalog may decide what is deleted, or which backup is the newest (I16).
func List(ctx context.Context, r *restic.Repository) (Catalog, error) {
	all, err := r.Snapshots(ctx, ownTag)
	slices.SortStableFunc(all, func(a, b restic.Snapshot) int { return a.Time.Compare(b.Time) })
	all = Catalog(all).WithDamage(Catalog(all).Damage().Snapshots)

	failure, _ := core.AsError(err)
	if !errors.Is(err, restic.ErrUnreadable) || failure == nil {
		return all, err
	}

	var names []string
	for _, b := range Catalog(all).Backups("") {
		names = append(names, b.Name)
	}
	if len(names) > 0 {
		failure.Hint += ". A restore works with -from and the name of a backup: " + english.Some(names, 5)
	}
	return all, err
}

// ListFor is List for a Choice with this From. A name leaves nothing to choose, so a damaged file of another backup
// does not prevent a restore.
func ListFor(ctx context.Context, r *restic.Repository, from string) (Catalog, error) {
	c, err := List(ctx, r)
	if indexes, _ := c.Snapshots(from); len(indexes) > 0 && IsName(from) && errors.Is(err, restic.ErrUnreadable) {
		return c, nil
	}
	return c, err
}

func isIndex(s *restic.Snapshot) bool { return slices.Contains(s.Tags, indexTag) }

// Backups returns the backups of a cluster, the newest first; without an id, those of all clusters. A backup also
// lacks the parts that are damaged, or not in the catalog.
func (c Catalog) Backups(clusterID string) []core.BackupSummary {
	all, parts := []core.BackupSummary{}, c.partsByBackup()
	for _, s := range c.indexes(clusterID) {
		size, _ := strconv.ParseInt(s.Value("bytes"), 10, 64) // only shown
		b := core.BackupSummary{
			Name: s.Value("backup"), Cluster: s.Value("cluster"), ClusterID: s.Value("cluster-id"), Time: timeOf(&s),
			Schedule: s.Value("schedule"), Services: s.Values("has"), Lacks: s.Values("lacks"), Bytes: size,
		}
		parts[b.Name].noteLostParts(&b, &s)
		all = append(all, b)
	}
	return all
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

// Choice selects a backup.
type Choice struct {
	// From is a name, or a time in RFC 3339 for the newest backup up to it; empty: the newest one.
	From      string
	ClusterID string // empty: any. A name finds the backup of another cluster, too
	Service   string // whose data it must have; empty: none
	Volume    string // of Service, which it must not lack; empty: those that instar manages matter
	// Members are set if Service is an ensemble. The backup must have the data of a majority.
	Members []string
}

// HasData reports whether the services of a backup include the wanted one.
func (want Choice) HasData(services []string) bool {
	if len(want.Members) == 0 {
		return slices.Contains(services, want.Service)
	}
	saved := slices.DeleteFunc(slices.Clone(want.Members), func(m string) bool { return !slices.Contains(services, m) })
	return len(saved) > len(want.Members)/2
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

	candidates := c.Backups(want.ClusterID)
	if isTime {
		candidates = upTo(candidates, until)
	}
	candidates = slices.DeleteFunc(candidates, func(b core.BackupSummary) bool {
		fits := !IsName(want.From) || b.Name == want.From
		return !fits || want.Service != "" && !want.HasData(b.Services)
	})
	parts := c.partsByBackup()
	for _, b := range candidates {
		if !want.isLackingIn(&b, parts[b.Name]) {
			return b, nil
		}
	}
	if len(candidates) > 0 {
		return candidates[0], nil
	}

	if want.ClusterID != "" {
		what += " of this cluster"
	}
	if want.Service != "" {
		what += " with data of " + strconv.Quote(want.Service)
	}
	return core.BackupSummary{}, core.Errorf(core.CodeNotFound, "the repository has no %s", what).
		WithHint("`%s` lists the backups", core.Command("backup list"))
}

// isLackingIn reports whether a backup has other data of the service, but lacks the data that matters. Without a
// service, the state matters.
func (want Choice) isLackingIn(b *core.BackupSummary, parts Catalog) bool {
	if want.Service == "" {
		return slices.Contains(b.Lacks, core.StateContent)
	}
	if len(want.Members) > 0 {
		return slices.ContainsFunc(want.Members, func(m string) bool {
			return slices.Contains(b.Services, m) && Choice{Service: m, Volume: want.Volume}.isLackingIn(b, parts)
		})
	}
	if slices.Contains(b.Lacks, allVolumesOf(want.Service)) {
		return true
	}

	name := core.VolumeContent(core.VolumeID(want.Service, want.Volume))
	if want.Volume != "" {
		return slices.Contains(b.Lacks, name)
	}

	isOwn := func(what string) bool { return strings.HasPrefix(what, name) }
	return slices.ContainsFunc(b.Damaged, isOwn) ||
		slices.ContainsFunc(b.Lacks, isOwn) && !parts.hasTag("service="+want.Service)
}

// Read returns the index of a backup, as WithoutLostParts describes it.
func (c Catalog) Read(ctx context.Context, r *restic.Repository, name string) (core.Backup, error) {
	backup, err := c.ReadSaved(ctx, r, name)
	return c.WithoutLostParts(backup), err
}

// ReadSaved returns the index of a backup as it was saved.
func (c Catalog) ReadSaved(ctx context.Context, r *restic.Repository, name string) (backup core.Backup, err error) {
	indexes, _ := c.Snapshots(name)
	if len(indexes) == 0 {
		return backup, core.Errorf(core.CodeNotFound, "the repository has no backup %s", name)
	}
	var data bytes.Buffer
	if err := r.Dump(ctx, indexes[len(indexes)-1], "/"+IndexFile, &data); err != nil {
		return backup, err
	}

	if err := json.Unmarshal(data.Bytes(), &backup); err != nil {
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
