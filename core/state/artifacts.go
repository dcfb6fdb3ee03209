package state

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// keepArtifacts is the number of deploys of a service, and of checkpoints, whose artifacts the nodes keep.
const keepArtifacts = 3

// ArtifactSet holds artifacts by driver and digest.
type ArtifactSet map[string]map[core.Digest]core.Artifact

func (s ArtifactSet) add(driver string, artifact core.Artifact) {
	if artifact.Digest == "" {
		return
	}
	if s[driver] == nil {
		s[driver] = map[core.Digest]core.Artifact{}
	}
	s[driver][artifact.Digest] = artifact

	// The next patch starts from the parent again, so that stays copied, saved and assessed.
	if artifact.IsDerived() {
		s[driver][artifact.Parent] = artifact.Origin()
	}
}

type driverArtifact struct {
	driver   string
	artifact core.Artifact
}

// artifactsOfRevisions ignores a number without a revision, such as 0.
func artifactsOfRevisions(r Reader, service string, numbers []int) (list []driverArtifact) {
	slices.Sort(numbers)
	for _, number := range slices.Compact(numbers) {
		if revision, ok := Revisions.Get(r, core.RevisionID(service, number)); ok {
			list = append(list, driverArtifact{revision.Spec.Compute.Driver, revision.Spec.Artifact})
		}
	}
	return list
}

// Digests returns the digests of a driver's artifacts, sorted.
func (s ArtifactSet) Digests(driver string) []string {
	var digests []string
	for _, digest := range slices.Sorted(maps.Keys(s[driver])) {
		digests = append(digests, string(digest))
	}
	return digests
}

// Artifacts returns the artifacts that are in use: those of active, desired and warm revisions, of a rollout in
// progress, of running instances, and of patches that are not complete.
func Artifacts(r Reader) ArtifactSet {
	return artifactsOf(r, usedArtifacts)
}

// The artifacts of each service.
var (
	usedArtifacts = DerivePerService(func(r Reader, svc *core.Service) []driverArtifact {
		return artifactsOfRevisions(r, svc.Name, usedRevisions(r, svc))
	})
	rollbackArtifacts = DerivePerService(func(r Reader, svc *core.Service) []driverArtifact {
		return artifactsOfRevisions(r, svc.Name, append(usedRevisions(r, svc), recentRevisions(r, svc)...))
	})
)

// usedRevisions returns currentRevisions, and those of instances.
func usedRevisions(r Reader, svc *core.Service) []int {
	revisions := currentRevisions(r, svc)
	for _, inst := range Instances.By(r, ByService, svc.Name) {
		revisions = append(revisions, inst.Revision)
	}
	return revisions
}

// currentRevisions returns the desired, active and warm revisions, and those of a rollout in progress.
func currentRevisions(r Reader, svc *core.Service) []int {
	revisions := []int{svc.Revision, svc.Active, svc.Previous}
	if rollout, ok := Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts)); ok && !rollout.Phase.Over() {
		revisions = append(revisions, rollout.From, rollout.To)
	}
	return revisions
}

// artifactsOf returns those of all services, and of patches.
func artifactsOf(r Reader, ofService *PerService[[]driverArtifact]) ArtifactSet {
	used := ArtifactSet{}
	for name := range Services.All(r) {
		for _, a := range ofService.Of(r, name) {
			used.add(a.driver, a.artifact)
		}
	}
	for driver, artifact := range Replacements(r) {
		used.add(driver, artifact)
	}
	return used
}

// RollbackArtifacts returns the artifacts that are in use, and those that a rollback may need. Their source can have
// changed or be gone, so the copy on a node may be the only one.
func RollbackArtifacts(r Reader) ArtifactSet {
	return artifactsOf(r, rollbackArtifacts)
}

// recentRevisions returns the revisions of a service's last deploys, the last ones that have served, and the one that
// the newest deploy replaced. So deploys that fail do not displace a revision that worked.
func recentRevisions(r Reader, svc *core.Service) []int {
	deployed, served, replaced := recentDeploys(r, svc)
	return slices.Concat(deployed, served, replaced)
}

// recentDeploys returns the parts of recentRevisions, each with the latest first.
func recentDeploys(r Reader, svc *core.Service) (deployed, served, replaced []int) {
	note := func(list []int, revision int) []int {
		if revision == 0 || len(list) == keepArtifacts || slices.Contains(list, revision) {
			return list
		}
		return append(list, revision)
	}
	for number := svc.Rollouts; len(deployed) < keepArtifacts || len(served) < keepArtifacts; number-- {
		rollout, stored := Rollouts.Get(r, core.RolloutID(svc.Name, number))
		if !stored {
			break
		}
		if rollout.Kind != core.RolloutRollback {
			if len(deployed) == 0 {
				replaced = note(note(replaced, rollout.From), rollout.LastGood)
			}
			deployed = note(deployed, rollout.To)
		}
		if !rollout.SwitchedAt.IsZero() && rollout.LeadsTo() == rollout.To {
			served = note(served, rollout.To)
		}
		served = note(served, rollout.From)
	}
	return deployed, served, replaced
}

// KeptArtifacts returns the artifacts that a node must not prune: RollbackArtifacts, and those that served at the
// newest checkpoints.
func (s *State) KeptArtifacts(ctx context.Context, view *View) (ArtifactSet, error) {
	kept := RollbackArtifacts(view)
	var checkpoints []core.Checkpoint
	for _, checkpoint := range Checkpoints.All(view) {
		checkpoints = append(checkpoints, checkpoint)
	}
	slices.SortStableFunc(checkpoints, func(a, b core.Checkpoint) int { return cmp.Compare(b.Seq, a.Seq) })
	for _, checkpoint := range checkpoints[:min(len(checkpoints), keepArtifacts)] {
		if err := s.addServingAt(ctx, kept, checkpoint.Seq); err != nil {
			return nil, fmt.Errorf("artifacts of checkpoint %q: %w", checkpoint.Name, err)
		}
	}
	return kept, nil
}

// addServingAt adds the artifacts of the revisions that were active after a record.
func (s *State) addServingAt(ctx context.Context, set ArtifactSet, seq uint64) error {
	services, err := s.source.List(ctx, core.KindService, "", seq)
	if err != nil {
		return err
	}
	for i := range services {
		svc, err := Services.At(ctx, s, services[i].ID, seq)
		if err != nil {
			return err
		}
		if svc.Deleting || svc.Active == 0 {
			continue
		}
		revision, err := Revisions.At(ctx, s, core.RevisionID(svc.Name, svc.Active), seq)
		if err != nil {
			return err
		}
		set.add(revision.Spec.Compute.Driver, revision.Spec.Artifact)
	}
	return nil
}

// Replacements yields the artifacts that patches may roll out, with their drivers. They must be scanned before that.
func Replacements(r Reader) iter.Seq2[string, core.Artifact] {
	return func(yield func(string, core.Artifact) bool) {
		for _, p := range Patches.All(r) {
			for i := range p.Steps {
				if s := &p.Steps[i]; !p.State.Over() && !s.State.Over() && s.To.Digest != "" && !yield(s.Driver, s.To) {
					return
				}
			}
		}
	}
}
