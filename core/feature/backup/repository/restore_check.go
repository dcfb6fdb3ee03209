package repository

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// askLimit is how long a command waits for the nodes to say what they lack.
	askLimit = 8 * time.Second
	// mostSizes is how many parts of a backup have their size in the store.
	mostSizes = 200
)

// restoreCheck is what one node lacks for the restore of one service.
type restoreCheck struct {
	service, node string
	parts         []core.BackupTransfer
	lacks         backups.Lacks
	unknown       error // why the node has not answered
}

// checkRestore returns why a planned restore cannot begin, with all that its nodes lack. A node that does not answer
// refuses nothing here: each step checks again.
func (s *Service) checkRestore(ctx context.Context, plan *core.BackupJobView) error {
	view := s.State.View()
	if err := checkBegin(view, &plan.BackupJob); err != nil {
		return err
	}

	// Only the fetch decides whether the data is missing. It checks its room first.
	parts := slices.DeleteFunc(slices.Clone(plan.Transfers), func(t core.BackupTransfer) bool { return t.IfMissing })
	checks := groupByNode(plan.Service, parts)
	s.askNodes(ctx, checks)

	checks = slices.DeleteFunc(checks, func(c restoreCheck) bool { return len(c.lacks.All()) == 0 })
	if len(checks) == 0 {
		return nil
	}
	var sentences []string
	for _, c := range checks {
		sentences = append(sentences, "on node "+c.node+": "+strings.Join(c.lacks.All(), "; "))
	}
	return core.Errorf(core.CodeConflict, "%s cannot be restored %s", plan.Service, strings.Join(sentences, "; nor ")).
		WithObject(core.KindService, plan.Service).
		WithHint("nothing has changed; %s", checks[0].remedy(view, core.Hintf("repeat this command with -in-place")))
}

func groupByNode(service string, parts []core.BackupTransfer) (checks []restoreCheck) {
	byNode := map[string][]core.BackupTransfer{}
	for _, t := range parts {
		byNode[t.Node] = append(byNode[t.Node], t)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		checks = append(checks, restoreCheck{service: service, node: node, parts: byNode[node]})
	}
	return checks
}

// askNodes completes some checks. Each node gets one question at a time.
func (s *Service) askNodes(ctx context.Context, checks []restoreCheck) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()

	byNode := map[string][]*restoreCheck{}
	for i := range checks {
		byNode[checks[i].node] = append(byNode[checks[i].node], &checks[i])
	}

	var group sync.WaitGroup
	for node, own := range byNode {
		group.Go(func() {
			for _, c := range own {
				c.lacks, c.unknown = s.Node.LacksOf(ctx, node, c.parts)
			}
		})
	}
	group.Wait()
}

// remedy says what an operator can do. inPlace says how to restore in place.
func (c *restoreCheck) remedy(r state.Reader, inPlace core.Hint) core.Hint {
	if len(c.lacks.Room) == 0 {
		return core.Hintf("correct that on node %s", c.node)
	}

	remedy := core.Hintf("free some room on node %s (`%s` shows what instar keeps)",
		c.node, core.Command("volume snapshot list"))
	isAllowed := checkInPlace(r, c.service, &core.BackupRestoreRequest{InPlace: true}) == nil
	if !c.lacks.FitsInPlace || !isAllowed {
		return remedy
	}
	return core.Hintf("%s, or %s. That deletes the current data of its volumes first, so it cannot be undone, and %s "+
		"is down during the fetch", remedy, inPlace, c.service)
}

// RestoreRisks names the services that could not be restored from the latest backup, on the nodes that have them now.
func (s *Service) RestoreRisks(ctx context.Context) (risks []core.Risk) {
	view := s.State.View()
	checks := planChecks(view)
	s.askNodes(ctx, checks)

	var unknown []string
	for _, c := range checks {
		if c.unknown != nil {
			unknown = append(unknown, c.service)
		}
		if all := c.lacks.All(); len(all) > 0 {
			risks = append(risks, core.Risk{
				Code: core.FindingRestoreLacks, Severity: core.SeverityWarning, Service: c.service,
				Message: fmt.Sprintf("%s could not be restored on node %s: %s", c.service, c.node, strings.Join(all, "; ")),
			}.WithHint("%s", c.remedy(view,
				core.Hintf("restore with `%s`", core.Command("backup restore", c.service, "-in-place")))))
		}
	}

	if len(unknown) == 0 {
		return risks
	}
	return append(risks, core.Risk{
		Code: core.FindingRestoreUnknown, Severity: core.SeverityNotice,
		Hint:    "their nodes are unreachable, or have an older instard",
		Message: "it is unknown whether there is room to restore " + english.Some(slices.Compact(unknown), 5),
	})
}

// planChecks returns a check for each service of the latest backup that still exists.
func planChecks(r state.Reader) (checks []restoreCheck) {
	stored, _ := state.BackupRepository(r) // without one, there are no sizes
	latest := &core.Backup{Parts: stored.Sizes}

	byName := map[string][]core.BackupTransfer{}
	for service := range state.Services.All(r) {
		name := state.DeclaredName(r, service)
		for _, part := range chooseParts(r, latest, service, &core.BackupRestoreRequest{}) {
			part.Node = currentNode(r, &part)
			if part.Node != "" {
				byName[name] = append(byName[name], core.BackupTransfer{BackupPart: part})
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		checks = append(checks, groupByNode(name, byName[name])...)
	}
	return checks
}

// currentNode returns the node that has the data of a part now; empty: none.
func currentNode(r state.Reader, part *core.BackupPart) string {
	node := ""
	if vol, _ := state.Volumes.Get(r, core.VolumeID(part.Service, part.Volumes[0])); vol.Exists() {
		node = vol.Node
	} else if part.Source != "" {
		node = nodeOfSharedSource(r, &core.BackupTransfer{BackupPart: *part})
	}

	if state.Nodes.Seq(r, node) == 0 {
		return ""
	}
	return node
}

// sizesOf returns what planChecks needs of a backup.
func sizesOf(b *core.Backup) (sizes []core.BackupPart) {
	for _, p := range b.Parts {
		if p.Service != "" {
			sizes = append(sizes, core.BackupPart{
				Node: p.Node, Service: p.Service, Volumes: p.Volumes, Source: p.Source,
				Files: p.Files, Bytes: p.Bytes, OnDisk: p.OnDisk,
			})
		}
	}

	slices.SortStableFunc(sizes, func(a, b core.BackupPart) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return sizes[:min(len(sizes), mostSizes)]
}
