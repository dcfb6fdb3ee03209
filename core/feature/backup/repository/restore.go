package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
)

// Restore requests that the volumes of a service get their data from a backup. The node fetches it while the service
// runs. Then the current data becomes a snapshot, and the files of a source are set aside.
func (s *Service) Restore(
	ctx context.Context, meta core.Meta, service string, want core.BackupRestoreRequest,
) (view core.BackupJobView, err error) {
	job := s.newJob(meta, core.BackupRestore)
	job.Service = cmp.Or(want.As, service)
	if err := core.CheckName("service", job.Service); err != nil {
		return view, err
	}

	v := s.State.View()
	if err := checkInPlace(v, job.Service, &want); err != nil {
		return view, err
	}
	switch e := state.EnsembleNamed(v, job.Service); {
	case e != nil && job.Service == service:
		return s.restoreEnsemble(ctx, meta, e, &want)
	case e != nil:
		return view, core.Errorf(core.CodeConflict, "ensemble %s can get only its own data", e.Name).
			WithHint("restore each member with -as, before you apply the new ensemble")
	case !want.IfMissing: // no data is replaced then
		if err := state.CheckRestoresAlone(v, job.Service, "instar backup restore %s"); err != nil {
			return view, err
		}
	}

	backup, err := s.indexFor(ctx, backupindex.Choice{From: want.From, Service: service, Volume: want.Volume})
	if err != nil {
		return view, cmp.Or(state.CheckNotEnsemble(v, service), err)
	}
	job.Backup = backup.Name
	parts := chooseParts(s.State.View(), &backup, service, &want)
	if len(parts) == 0 && !want.IfMissing {
		return view, errNoParts(&backup, service, want.Volume)
	}
	view.BackupJob = job
	data := s.Volumes.Data(ctx, job.Service)
	for i, part := range withoutStranded(s.State.View(), job.Service, parts) {
		if !want.AcceptOlder {
			if err := checkNoNewerCopy(s.State.View(), data, &part); err != nil {
				return view, err
			}
		}

		t := core.BackupTransfer{
			Format: core.Format, Job: job.Name, Number: i + 1, BackupPart: part, State: core.TransferWaiting,
			IfMissing: want.IfMissing, InPlace: want.InPlace && part.IsManaged(),
		}
		t.Service = job.Service
		if job.Service != service {
			t.Revision = 0 // it is one of the other service
		}
		if err := s.State.Rehearse(func(tx *state.Tx) error { return s.planFetch(tx, &job, &t, &want) }); err != nil {
			return view, err
		}
		if len(t.Volumes) > 0 {
			view.Transfers = append(view.Transfers, t)
		}
	}
	if err := s.checkRestore(ctx, &view); err != nil || want.Plan {
		return view, err
	}
	return s.request(ctx, meta, job, view.Transfers...)
}

func errNoParts(b *core.Backup, service, volume string) error {
	hasIt := func(p core.BackupPart) bool { return p.Service == service && slices.Contains(p.Volumes, volume) }
	if volume != "" && !slices.ContainsFunc(b.Parts, hasIt) {
		return core.Errorf(core.CodeNotFound, "backup %s has no volume %s", b.Name, core.VolumeID(service, volume)).
			WithHint("`instar backup files volumes/%s` lists its volumes", service)
	}
	return core.Errorf(core.CodeUnsupported, "the volumes of %s in backup %s have a source, and are restored only "+
		"while that service has one", service, b.Name).WithHint("fetch their files: instar backup files volumes/%s", service)
}

// withoutStranded leaves out the unused volumes on nodes that do not answer, which must not hold back the others.
func withoutStranded(r state.Reader, service string, parts []core.BackupPart) []core.BackupPart {
	isWanted := func(name string) bool {
		vol, _ := state.Volumes.Get(r, core.VolumeID(service, name))
		isSilent := state.Nodes.Seq(r, vol.Node) != 0 && state.WhyUnavailable(r, vol.Node, core.NodeUnreachable) != ""
		return !isSilent || state.VolumeView(r, vol).Declared
	}

	var wanted []core.BackupPart
	for _, part := range parts {
		part.Volumes = slices.DeleteFunc(slices.Clone(part.Volumes), func(name string) bool { return !isWanted(name) })
		if len(part.Volumes) > 0 {
			wanted = append(wanted, part)
		}
	}
	if len(wanted) == 0 {
		return parts // their refusal names the node
	}
	return wanted
}

// checkNoNewerCopy refuses a part of a backup if the volumes seem lost, and a copy may have newer data.
func checkNoNewerCopy(r state.Reader, data core.ServiceData, part *core.BackupPart) error {
	data = data.Of(part.Volumes...)
	usable, _ := data.Best() // it is named rather than a copy that does not answer
	for _, p := range append([]core.DataPlace{usable}, data.Places...) {
		if p.Kind != core.DataCopy || !p.MayBeNewer(part.Taken) {
			continue
		}

		vol, _ := state.Volumes.Get(r, core.VolumeID(data.Service, p.Volumes[0]))
		isSilent := state.WhyUnavailable(r, vol.Node, core.NodeUnreachable) != ""
		isDiskInDoubt := p.Command != "" && state.IsAbsent(r, data.Service, nil)
		if !isSilent && !isDiskInDoubt {
			continue
		}

		remedy, has := "start from the copy: `"+p.Command+"`", "has"
		if p.Command == "" {
			remedy = "a failover would use the copy, but " + p.Trouble
		}
		if p.Taken.IsZero() {
			has = "may have"
		}
		backup := core.DataPlace{Kind: core.DataBackup, Taken: part.Taken}
		return core.Errorf(core.CodeConflict, "%s %s newer data of %s than %s", p.Text(), has, data.Service, backup.Text()).
			WithObject(core.KindService, data.Service).
			WithHint("%s. If you want the older data, repeat this command with -accept-older", remedy)
	}
	return nil
}

// planFetch chooses the volumes and the node of a transfer, and returns why its restore would be refused. tx is not
// committed.
func (s *Service) planFetch(
	tx *state.Tx, job *core.BackupJob, t *core.BackupTransfer, want *core.BackupRestoreRequest,
) (err error) {
	if t.Source != "" {
		return planSource(tx, t, want)
	}

	t.Volumes = slices.DeleteFunc(slices.Clone(t.Volumes), func(name string) bool {
		vol, _ := state.Volumes.Get(tx, core.VolumeID(t.Service, name))
		return t.IfMissing && (!vol.Exists() || vol.Source != "")
	})
	if len(t.Volumes) == 0 {
		return nil
	}
	t.Node, err = chooseNode(tx, t, want.Node)
	if err != nil {
		return err
	}

	isRestored := func(name string) bool { return slices.Contains(t.Volumes, name) }
	for _, user := range state.DataUsers(tx, t.Service, isRestored) {
		if err := checkCanEnd(tx, &user.Instance); err != nil {
			return err
		}
	}

	_, err = s.Volumes.RestoreFetched(tx, core.Meta{}, job.Backup, t)
	if busy, _ := core.AsError(err); busy != nil && busy.Code == core.CodeUnavailable {
		// Other work ends by itself, but a failover may wait for an operator.
		if move, _ := state.VolumeMoveOf(tx, t.Service); t.IfMissing && move.State != core.VolumeFencing {
			return nil
		}
		busy.Code = core.CodeConflict // the operator decides whether to replace the data afterwards
	}
	return err
}

// chooseNode returns the node that has the volumes, or else the other ones of their service. If that is gone, it
// returns the node that was asked for, or the best one.
func chooseNode(r state.Reader, t *core.BackupTransfer, asked string) (string, error) {
	current := ""
	for _, vol := range state.Volumes.By(r, state.ByService, t.Service) {
		if vol.Exists() && state.Nodes.Seq(r, vol.Node) != 0 && (current == "" || slices.Contains(t.Volumes, vol.Name)) {
			current = vol.Node
		}
	}
	if state.IsRemoved(r, current) {
		return "", core.Errorf(core.CodeUnavailable, "node %s is being removed", current).WithHint("try again in a moment")
	}
	why := state.WhyUnavailable(r, cmp.Or(current, asked), core.NodeUnreachable)
	switch {
	case current != "" && why != "":
		return "", core.Errorf(core.CodeConflict, "the data of %s is on its node, and %s", t.Service, why).
			WithObject(core.KindNode, current).
			WithHint("if it is lost for good, and is off: %s; then restore again",
				core.Command("cluster remove", current, "-wait"))
	case current != "" && asked != "" && asked != current && !t.IfMissing:
		return "", core.Errorf(core.CodeConflict, "the volumes of %s are on node %s, which runs", t.Service, current).
			WithHint("restore without -node; `instar volume move %s -to %s` moves them", t.Service, asked)
	case current != "":
		return current, nil
	case asked != "" && why != "":
		return "", core.Errorf(core.CodeConflict, "node %q is not a ready node of the cluster", asked).
			WithHint("`instar node list` lists the nodes")
	case asked != "":
		return asked, nil
	}
	node, why := planning.NodeForData(r, t.Service)
	if node == "" {
		return "", core.Errorf(core.CodeConflict, "no node can run service %s: %s", t.Service, why).
			WithHint("add a node that can, or name one for the data: -node NODE")
	}
	return node, nil
}

// restore runs the transfers of a restore.
func (r *runner) restore(ctx context.Context, job *core.BackupJob) error {
	if err := r.fetchAhead(ctx, job); err != nil {
		return err
	}

	_, err := r.runTransfers(ctx, job)
	if err == nil {
		err = r.undoSources(ctx, job)
	}

	var restored, notes []string
	for _, t := range transfersOf(r.State.View(), job.Name) {
		if t.Note != "" {
			notes = append(notes, t.Note)
		}
		switch {
		case t.Damaged && t.IsManaged():
			err = errors.Join(err, fmt.Errorf("%s is not restored: %s; %s", t.Text(), t.Failure, r.offerEarlier(ctx, job, &t)))
		case t.Failure != "":
			err = errors.Join(err, fmt.Errorf("%s is not restored: %s", t.Text(), t.Failure))
		case t.Snapshot != "":
			restored = append(restored, t.Text())
			job.Result = describeRestored(job, &t, strings.Join(restored, ", "))
			if undo := findUndo(r.State.View(), t.Service); undo != "" && t.IsManaged() && !t.IfMissing {
				job.Result += fmt.Sprintf("; to undo that: instar volume restore %s %s", job.Service, undo)
			}
		}
	}

	if job.Result != "" {
		notes = slices.Insert(notes, 0, job.Result)
	}
	job.Result = strings.Join(notes, "; ")
	switch {
	case err == nil && job.Result == "":
		job.Result = job.Service + " is restored already" // only a restore of what is missing can have no work
	case err != nil && job.Result != "":
		return fmt.Errorf("%w; %s", err, job.Result)
	}
	return err
}

// findUndo returns the volume snapshot with the data that the latest restore has replaced; empty: there was none.
func findUndo(r state.Reader, service string) string {
	restore, _ := state.VolumeRestores.Get(r, service)
	saved, _ := state.VolumeSnapshots.Get(r, core.VolumeSnapshotID(service, restore.Saved))
	if !slices.ContainsFunc(saved.Volumes, func(c core.VolumeCopy) bool { return c.Files > 0 }) {
		return ""
	}
	return saved.Name
}
