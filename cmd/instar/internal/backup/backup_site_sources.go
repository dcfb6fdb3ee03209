package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// savedSource is a volume with a source in a backup.
type savedSource struct {
	core.BackupPart
	backup *core.Backup
}

func (p *savedSource) id() string { return core.VolumeID(p.Service, p.Volumes[0]) }

// restoreSources restores the directories of the node that services write to. If one fails, the others still get
// their data.
func (s *site) restoreSources(ctx context.Context) error {
	volumes, err := connect.All(ctx, s.api.Volumes, client.List{})
	if err != nil {
		return err
	}
	isUnused := func(p savedSource) bool {
		return slices.ContainsFunc(volumes, func(v core.VolumeView) bool { return v.Volume.ID() == p.id() && !isInUse(&v) })
	}
	sources, failures := s.findSources(ctx)

	firsts := map[string]savedSource{} // by directory
	for _, p := range slices.DeleteFunc(slices.Clone(sources), isUnused) {
		if first, isShared := firsts[p.Source]; !isShared {
			firsts[p.Source] = p
		} else if first.Node != p.Node {
			s.report.Warn("%s gets the files of node %s. If %s had other ones: instar backup files volumes/%s -from %s "+
				"-to FILE.tar", p.Source, first.Node, p.Node, p.id(), p.backup.Name)
		}

		if err := s.fetchMissing(ctx, p.Service, p.Volumes[0], p.backup); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", p.Service, err))
		}
	}

	// These are last, because another service may have newer data for their directories.
	for _, p := range sources {
		if !isUnused(p) {
			continue
		}
		if err := s.fetchMissing(ctx, p.Service, p.Volumes[0], p.backup); err != nil {
			s.report.Warn("%s, which is not in use, is not restored: %v", p.Text(), err)
			s.leftOut = append(s.leftOut, p.Text())
		}
	}
	return failures
}

// findSources returns the newest data of each source. A directory comes before those that are in it.
func (s *site) findSources(ctx context.Context) (sources []savedSource, failures error) {
	stored, err := s.api.BackupRepository(ctx)
	if err != nil {
		return nil, err
	}

	for _, id := range slices.Sorted(maps.Keys(stored.RestoredSources)) {
		service, _, _ := strings.Cut(id, "/")
		what := core.VolumeContent(id)
		b, err := s.history.NewestWith(ctx, service, what)
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", service, err))
			continue
		}

		isIt := func(p core.BackupPart) bool { return p.Source != "" && slices.Contains(p.Contents(), what) }
		if b == nil || !slices.ContainsFunc(b.Parts, isIt) { // its disk may have survived
			s.report.Warn("%v", s.errNoBackup(what))
			s.leftOut = append(s.leftOut, what)
			continue
		}
		sources = append(sources, savedSource{b.Parts[slices.IndexFunc(b.Parts, isIt)], b})
	}

	// If several nodes had a directory, the services of the one with this machine's name can run here.
	rank := map[string]int{s.node: -1}
	slices.SortStableFunc(sources, func(a, b savedSource) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), rank[a.Node]-rank[b.Node], s.history.NewestFirst(a.backup, b.backup))
	})
	return sources, failures
}

// saySources names the directories that the restore writes to, before the operator agrees.
func (s *site) saySources() {
	var dirs []string
	for _, p := range s.backup.Parts {
		if p.Source != "" && !slices.Contains(dirs, p.Source) {
			dirs = append(dirs, p.Source)
		}
	}

	replaces := s.begun == "" && !s.c.Bool("keep-directories")
	if len(dirs) > 0 && replaces {
		s.report.Note("files that this machine has in %s are set aside; -keep-directories uses them instead",
			english.Some(dirs, 5))
	}
}
