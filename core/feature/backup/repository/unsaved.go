package repository

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// mostUnsaved is how many entries of Backup.Unsaved the cluster stores. The index has all.
const mostUnsaved = 500

// addUnsaved completes the list of what the services need besides a backup. Data is first in it.
func addUnsaved(r state.Reader, b *core.Backup) {
	config := func(m core.Mount) []byte {
		stored, _ := state.Configs.Get(r, core.ConfigID(m.Config, m.Digest))
		return stored.Data
	}
	repository, _ := state.BackupRepository(r)

	for name, svc := range state.Services.All(r) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		driver := state.ComputeDriver(r, revision.Spec.Compute.Driver)
		b.Unsaved = append(b.Unsaved, unsaved.List(name, unsaved.InSpec(driver, &revision.Spec, b, config))...)

		for _, v := range revision.Spec.Volumes {
			if repository.Excludes(v.ID(name)) { // on purpose, so it does not count as data
				b.Unsaved = append(b.Unsaved, core.Unsaved{Service: name, Text: "it has the excluded volume " + v.Name})
			}
		}
	}
	for _, part := range b.Parts {
		b.Unsaved = append(b.Unsaved, part.Unsaved...)
	}

	slices.SortStableFunc(b.Unsaved, func(x, y core.Unsaved) int {
		switch {
		case x.IsData == y.IsData:
			return strings.Compare(x.Service, y.Service)
		case x.IsData:
			return -1
		}
		return 1
	})
}

// addUnsavedArtifact names the services that run an artifact which its driver cannot export.
func addUnsavedArtifact(r state.Reader, b *core.Backup, digest core.Digest) {
	for name, svc := range state.Services.All(r) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		need := core.Unsaved{Service: name, Text: "it needs the source of its artifact"}
		if revision.Spec.Artifact.Digest == digest && !slices.Contains(b.Unsaved, need) {
			b.Unsaved = append(b.Unsaved, need)
		}
	}
}

// describeUnsaved names the first entries of Backup.Unsaved, each once and after a semicolon. Programs of the system
// are left to `instar cluster check`: a new machine gets them from its distribution.
func describeUnsaved(b *core.Backup) (text string) {
	const most = 5
	var needs []core.Unsaved
	services := map[string][]string{}
	for _, u := range b.Unsaved {
		if services[u.Text] == nil && !unsaved.IsSystemProgram(u.Text) {
			needs = append(needs, u)
		}
		services[u.Text] = append(services[u.Text], u.Service)
	}

	for _, u := range needs[:min(len(needs), most)] {
		label := "note"
		if u.IsData {
			label = "warning"
		}
		text += "; " + label + " about " + english.Some(services[u.Text], 3) + ": " + u.Sentence()
	}

	if len(needs) > most {
		text += "; `instar cluster check` names " + english.Count(len(needs)-most, "more thing") + " like that"
	}
	return text
}
