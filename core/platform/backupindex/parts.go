package backupindex

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

// An index has a tag "part=ID:CONTENT" for each thing in its parts. So a catalog shows whether a backup has lost one.
// Indexes of older versions lack these tags.
const partKey = "part"

// IndexTags returns the tags of an index.
func IndexTags(b *core.Backup) []string {
	return append(summaryTags(&b.BackupSummary), contentTags(b)...)
}

func contentTags(b *core.Backup) (tags []string) {
	add := func(id, what string) { tags = append(tags, fmt.Sprintf("%s=%.8s:%s", partKey, id, what)) }
	for _, part := range b.Parts {
		for _, what := range part.Contents() {
			add(part.Snapshot, what)
		}
	}
	for _, image := range b.Images {
		add(image.Snapshot, core.ArtifactsContent)
	}
	return tags
}

// ReadOlderIndexes adds the parts of a cluster's older indexes to the catalog. It goes on after an index that it cannot
// read, and that backup then counts as incomplete.
func (c Catalog) ReadOlderIndexes(ctx context.Context, r *restic.Repository, clusterID string) (failures error) {
	for i := range c {
		s := &c[i]
		isOlderIndex := isIndex(s) && s.Value(partKey) == ""
		if !isOlderIndex || s.Value("cluster-id") != clusterID {
			continue
		}

		backup, err := c.ReadSaved(ctx, r, s.Value("backup"))
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("read backup %s: %w", s.Value("backup"), err))
			s.Tags = append(s.Tags, "lacks=a readable index")
			continue
		}
		s.Tags = append(s.Tags, contentTags(&backup)...)
	}
	return failures
}

func (c Catalog) partsByBackup() map[string]Catalog {
	parts := map[string]Catalog{}
	for _, s := range c {
		if name := s.Value("backup"); !isIndex(&s) {
			parts[name] = append(parts[name], s)
		}
	}
	return parts
}

// hasID takes a whole id, or its beginning.
func (c Catalog) hasID(id string) bool {
	return slices.ContainsFunc(c, func(s restic.Snapshot) bool { return strings.HasPrefix(s.ID, id) })
}

func (c Catalog) hasTag(tag string) bool {
	return slices.ContainsFunc(c, func(s restic.Snapshot) bool { return slices.Contains(s.Tags, tag) })
}

// dataTag returns the tag that says which data a part has, and the service of that data; empty for other parts.
func dataTag(part *restic.Snapshot) (tag, service string) {
	for _, key := range []string{"service", "source"} {
		if value := part.Value(key); value != "" {
			service, _, _ = strings.Cut(value, "/")
			return key + "=" + value, service
		}
	}
	return "", ""
}

// noteLoss adds something that a backup had to what it lacks.
func noteLoss(b *core.BackupSummary, what string) {
	for _, list := range []*[]string{&b.Lacks, &b.Damaged} {
		if !slices.Contains(*list, what) {
			*list = append(*list, what)
		}
	}
}

// allVolumesOf is what a backup lacks if the tags of its index do not name the volumes.
func allVolumesOf(service string) string { return "volumes of " + service }

// noteLostParts corrects the summary of an index. c has the parts of that backup.
func (c Catalog) noteLostParts(b *core.BackupSummary, index *restic.Snapshot) {
	if isDamaged(*index) {
		noteLoss(b, core.StateContent)
	}

	contents, undamaged := index.Values(partKey), c.undamaged()
	for _, content := range contents {
		if id, what, _ := strings.Cut(content, ":"); !undamaged.hasID(id) {
			noteLoss(b, what)
		}
	}

	hasData, hasDamage := map[string]bool{}, map[string]bool{}
	for _, part := range c {
		_, service := dataTag(&part)
		hasData[service], hasDamage[service] = true, hasDamage[service] || isDamaged(part)
		for _, member := range part.Values("service") { // one part may stand for all members of an ensemble
			hasData[member] = true
		}
	}
	for _, service := range b.Services {
		if isLost := !hasData[service] || hasDamage[service]; isLost && len(contents) == 0 {
			noteLoss(b, allVolumesOf(service))
		}
	}
	if hasDamage[""] && len(contents) == 0 {
		noteLoss(b, "an image or a configuration")
	}
	b.Services = slices.DeleteFunc(b.Services, func(service string) bool { return !hasData[service] })
}

// WithoutLostParts returns an index in which the parts that are not in the catalog have moved to Missing. Damaged
// parts stay, because most of their files can be read.
func (c Catalog) WithoutLostParts(saved core.Backup) core.Backup {
	b := saved
	b.Parts, b.Images, b.Services = nil, nil, nil
	b.Missing, b.Lacks = slices.Clone(b.Missing), slices.Clone(b.Lacks)
	lose := func(id string, contents ...string) {
		for _, what := range contents {
			reason := fmt.Sprintf("its restic snapshot %.8s is deleted or unreadable", id)
			b.Missing = append(b.Missing, core.BackupGap{What: what, Reason: reason})
			noteLoss(&b.BackupSummary, what)
		}
	}

	for _, part := range saved.Parts {
		if !c.hasID(part.Snapshot) {
			lose(part.Snapshot, part.Contents()...)
			continue
		}
		b.Parts = append(b.Parts, part)
		if part.Service != "" && !slices.Contains(b.Services, part.Service) {
			b.Services = append(b.Services, part.Service)
		}
	}

	for _, image := range saved.Images {
		if c.hasID(image.Snapshot) {
			b.Images = append(b.Images, image)
		} else {
			lose(image.Snapshot, core.ArtifactsContent)
		}
	}

	listed := c.Backups(b.ClusterID)
	if i := position(listed, b.Name); i >= 0 {
		for _, what := range listed[i].Damaged {
			noteLoss(&b.BackupSummary, what)
		}
	}
	return b
}

// NewestWith returns the name of a cluster's newest backup that has a volume; empty: none. It returns a damaged one
// only if all are. It needs ReadOlderIndexes.
func (c Catalog) NewestWith(clusterID, volumeID string) string {
	indexes := c.indexes(clusterID)
	for _, usable := range []Catalog{c.undamaged(), c} {
		for _, index := range indexes {
			for _, content := range index.Values(partKey) {
				id, what, _ := strings.Cut(content, ":")
				if what == core.VolumeContent(volumeID) && usable.hasID(id) && usable.hasID(index.ID) {
					return index.Value("backup")
				}
			}
		}
	}
	return ""
}

// Abandoned returns the ids of a cluster's parts that have no index, and are older than its newest backup. A part with
// data of one of the services is only among them if a newer backup has that data (I15).
func (c Catalog) Abandoned(clusterID string, services []string, now time.Time) (ids []string) {
	backups, parts := c.Backups(clusterID), c.undamaged().partsByBackup()
	for _, s := range c {
		name := s.Value("backup")
		isOwn := s.Value("cluster-id") == clusterID && IsName(name)
		if !isOwn || slices.ContainsFunc(backups, func(b core.BackupSummary) bool { return b.Name == name }) {
			continue
		}

		tag, service := dataTag(&s)
		for _, b := range backups {
			// A part has only the date in its name. Whatever precedes an earlier backup is not newer, despite its date.
			if b.Name < name || core.IsFuture(b.Time, now) {
				break
			}
			if !slices.Contains(services, service) || parts[b.Name].hasTag(tag) {
				ids = append(ids, s.ID)
				break
			}
		}
	}
	return ids
}
