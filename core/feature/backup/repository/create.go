package repository

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// create makes a backup. It returns both the backup and an error if that is saved, but lacks something.
func (r *runner) create(ctx context.Context, job *core.BackupJob) (*core.Backup, error) {
	earlier, err := r.readPredecessors(ctx, job)
	if err != nil {
		return nil, err
	}
	packs := r.repairStore(ctx, job, earlier.damage.Packs)

	if err := r.planTransfers(ctx, job); err != nil {
		return nil, err
	}
	transfers, err := r.runTransfers(ctx, job)
	if err != nil {
		return nil, err
	}
	if len(transfers) == 0 {
		return nil, errors.New("the job was cancelled")
	}
	repository, secret, err := r.Node.Open(ctx)
	if err == nil {
		err = r.confirmParts(ctx, repository, job.Name, transfers)
	}
	if err != nil {
		return nil, err
	}

	backup, added := newIndex(job, transfers)
	backup.Omitted = excludedVolumes(r.State.View())
	if packs.gap != "" {
		lack(backup, "packs", packs.gap)
	}
	index, err := r.saveIndex(ctx, repository, &secret, backup, earlier.order)
	if err != nil {
		return nil, err
	}
	if packs.hasLoss || !earlier.damage.IsEmpty() {
		r.reviewDamage(ctx, job)
	}

	job.Result = fmt.Sprintf("backup %s is saved: %.1f MiB, of which %.1f MiB are new", job.Name,
		float64(backup.Bytes)/(1<<20), float64(min(added+index.Added, backup.Bytes))/(1<<20))
	replaced := describeReplaced(transfers)
	job.Result += replaced
	if packs.warning != "" {
		job.Result += "; warning: " + packs.warning
	}
	for _, part := range backup.Parts {
		for _, warning := range part.Warnings {
			job.Result += "; warning about " + part.Text() + ": " + warning
		}
	}
	job.Result += describeUnsaved(backup)
	if len(backup.Missing) == 0 {
		return backup, nil
	}
	var gaps []string
	for _, gap := range backup.Missing {
		gaps = append(gaps, gap.What+": "+gap.Reason)
	}
	return backup, fmt.Errorf("backup %s is saved, but lacks %s%s",
		job.Name, strings.Join(english.Shorten(gaps, 5), "; "), replaced)
}

// planTransfers writes the transfers of a backup, unless an earlier leader has done that.
func (r *runner) planTransfers(ctx context.Context, job *core.BackupJob) error {
	return r.write(ctx, func(tx *state.Tx) error {
		current, _ := state.BackupJobs.Get(tx, job.Name)
		if current.IsRunning() && len(transfersOf(tx, job.Name)) == 0 {
			state.BackupJobs.Put(tx, job.Name, current) // conflicts with a cancellation
			for _, t := range planBackup(tx, job.Name) {
				state.BackupTransfers.Put(tx, t.ID(), t)
			}
		}
		return nil
	})
}

// describeReplaced names the instances that a backup has replaced, each after a semicolon.
func describeReplaced(transfers []core.BackupTransfer) (text string) {
	for _, t := range transfers {
		if t.Replaces != "" && !t.Taken.IsZero() {
			text += fmt.Sprintf("; the instance of %s was replaced: %s", t.Service, t.Replaces)
		}
	}
	return text
}

// confirmParts fails the transfers that have gone into another copy of a directory than that of this node.
func (r *runner) confirmParts(
	ctx context.Context, repo *restic.Repository, name string, all []core.BackupTransfer,
) error {
	isForeign := func(t core.BackupTransfer) bool { return t.Node != r.Node.Node && t.Snapshot != "" }
	if !filepath.IsAbs(repo.Address) || !slices.ContainsFunc(all, isForeign) {
		return nil
	}
	catalog, err := backupindex.List(ctx, repo)
	if errors.Is(err, restic.ErrUnreadable) { // a damaged backup must not prevent new ones
		err = nil
	}
	_, parts := catalog.Snapshots(name)
	for i, t := range all {
		if isForeign(t) && !slices.ContainsFunc(parts, func(id string) bool { return strings.HasPrefix(id, t.Snapshot) }) {
			all[i].Failure = fmt.Sprintf("%s is not the same directory on the nodes %s and %s",
				repo.Address, t.Node, r.Node.Node)
		}
	}
	return err
}

// newIndex returns the index for ended transfers, and the bytes that they have added to the repository.
func newIndex(job *core.BackupJob, transfers []core.BackupTransfer) (b *core.Backup, added int64) {
	b = &core.Backup{Format: core.Format}
	b.Name, b.Time, b.Schedule = job.Name, job.Created, job.Schedule
	for _, t := range transfers {
		if t.Failure == "" && t.Snapshot != "" {
			b.Bytes, added = b.Bytes+t.Bytes, added+t.Added
		}
		for _, part := range partsOf(&t) {
			switch {
			case t.Failure != "":
				for _, what := range part.Contents() {
					lack(b, what, t.Failure)
				}
			case part.Snapshot != "":
				b.Parts = append(b.Parts, part)
				if part.Service != "" && !slices.Contains(b.Services, part.Service) {
					b.Services = append(b.Services, part.Service)
				}
			}
		}
	}
	return b, added
}

func lack(b *core.Backup, what, why string) {
	b.Missing = append(b.Missing, core.BackupGap{What: what, Reason: why})
	if !slices.Contains(b.Lacks, what) {
		b.Lacks = append(b.Lacks, what)
	}
}

// saveIndex completes an index, and saves it with the state.
func (r *runner) saveIndex(
	ctx context.Context, repository *restic.Repository, secret *backupindex.Secret, b *core.Backup, order time.Time,
) (saved restic.Summary, err error) {
	dir := filepath.Join(r.Maker.TempDir, "index")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return saved, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the next start deletes it, too
	if err := r.writeState(ctx, filepath.Join(dir, backupindex.StateFile), secret.Recipient, b); err != nil {
		return saved, err
	}
	added := r.saveImages(ctx, repository, r.exporter(b)) // after the state, so that none of its images is missing
	addUnsaved(r.State.View(), b)
	index, err := json.MarshalIndent(b, "", "  ")
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, backupindex.IndexFile), append(index, '\n'), 0o600),
		os.WriteFile(filepath.Join(dir, backupindex.KeyFile), secret.LockedKey, 0o600))
	if err != nil {
		return saved, err
	}
	saved, err = repository.Backup(ctx, restic.Source{
		Dir: dir, Paths: []string{backupindex.IndexFile, backupindex.StateFile, backupindex.KeyFile},
		Host: b.Cluster, Tags: append(backupindex.IndexTags(b), backupindex.OrderTag(order)),
	})
	if err == nil {
		r.recent.Store(&recentIndex{address: repository.Address, backup: *b})
	}
	saved.Added += added
	return saved, err
}

// writeState writes the snapshot file of a backup, and notes in the index what that has and lacks.
func (r *runner) writeState(ctx context.Context, path, recipient string, b *core.Backup) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	maker := r.Maker
	maker.Artifacts = r.exporter(b)
	maker.Secrets = func(ctx context.Context) *core.SnapshotSecrets { return r.Secrets.ExportTo(ctx, recipient) }
	var manifest core.Manifest
	err = snapshotfile.Decompress(file, func(w io.Writer) (err error) {
		manifest, err = maker.Write(ctx, w, core.SnapshotParts{Artifacts: true})
		return err
	})
	size, _ := file.Seek(0, io.SeekCurrent) // only shown
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	b.Cluster, b.ClusterID, b.Records, b.Bytes = manifest.Cluster, manifest.ClusterID, manifest.Head.Size, b.Bytes+size
	noteDamage(b, &manifest)
	if lost := r.Secrets.LostNames(r.State.View()); len(lost) > 0 {
		lack(b, core.SecretsContent, "no voter has given the keys of "+english.Some(lost, 5))
	} else if len(manifest.Secrets.Sealed) == 0 {
		lack(b, core.SecretsContent, manifest.Secrets.Problem)
	}
	return nil
}

// notingExporter notes the artifacts that a backup does not get. It is incomplete only without one that is in use, and
// whose driver can export it.
type notingExporter struct {
	snapshot.Artifacts
	view   *state.View
	inUse  state.ArtifactSet
	backup *core.Backup
}

func (r *runner) exporter(b *core.Backup) notingExporter {
	view := r.State.View()
	return notingExporter{Artifacts: r.Maker.Artifacts, view: view, inUse: state.Artifacts(view), backup: b}
}

func (n notingExporter) Save(ctx context.Context, a core.SnapshotArtifact, save func(snapshot.Export) error) error {
	err := n.Artifacts.Save(ctx, a, save)
	if err != nil {
		n.noteGap(a.Driver, a.Digest, err)
	}
	return err
}

func (n notingExporter) noteGap(driver string, digest core.Digest, err error) {
	why := fmt.Sprintf("%.19s of %s: %v", digest, driver, err)
	if _, isUsed := n.inUse[driver][digest]; isUsed && core.CodeOf(err) != core.CodeUnsupported {
		lack(n.backup, core.ArtifactsContent, why)
	} else {
		addUnsavedArtifact(n.view, n.backup, digest)
		n.backup.Omitted = append(n.backup.Omitted, core.BackupGap{What: core.ArtifactsContent, Reason: why})
	}
}
