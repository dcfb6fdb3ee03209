// Package backups sends a node's data to the restic repository, and fetches it from there. The leader requests that
// with a core.BackupTransfer, and the node answers with a core.BackupStatus. Each transfer can be repeated, so after a
// crash it starts again.
package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Worker runs the transfers of a node. All fields but ConfigFiles are required.
type Worker struct {
	Node      string
	ClusterID func() string
	State     *state.State
	// CatchUp returns when the state has everything that was committed before the call.
	CatchUp func(context.Context) error
	// Access returns a value of core.BackupSecret.
	Access func(ctx context.Context, number int) ([]byte, error)
	// Ask is FindLacks on another node.
	Ask         func(ctx context.Context, node string, parts []core.BackupTransfer) (Lacks, error)
	Volumes     volumedir.Dir
	Sources     Sources
	ConfigFiles map[string][]byte    // that the node has started with, by name
	Drivers     func() []core.Driver // those with a Path are saved with ConfigFiles
	CacheDir    string               // for restic
	TempDir     string
	Logger      hclog.Logger
}

// Open returns the repository of the cluster as this node reaches it, and its secret.
func (w *Worker) Open(ctx context.Context) (*restic.Repository, backupindex.Secret, error) {
	var secret backupindex.Secret
	stored, err := state.BackupRepository(w.State.View())
	if err != nil {
		return nil, secret, err
	}
	data, err := w.Access(ctx, stored.Value)
	if err == nil {
		err = json.Unmarshal(data, &secret)
	}
	return &restic.Repository{Access: secret.Access, CacheDir: w.CacheDir, UploadLimit: stored.UploadLimit}, secret, err
}

// Run runs the requested transfers until ctx ends.
func (w *Worker) Run(ctx context.Context) error { return w.State.RunUnfrozen(ctx, w.run) }

func (w *Worker) run(ctx context.Context, view func() *state.View) error {
	watch := w.State.Watch(core.KindBackupTransfer, core.KindVolumeRestore)
	defer watch.Stop()
	var group sync.WaitGroup
	defer group.Wait()

	ended := make(chan struct{})
	runner := &jobs.Runner{State: w.State, View: view, Current: w.CatchUp, Meta: w.meta(), Go: group.Go, Logger: w.Logger}
	runner.Ended = func() {
		select {
		case ended <- struct{}{}:
		case <-ctx.Done():
		}
	}

	for {
		for id, t := range state.BackupTransfers.By(view(), state.ByNode, w.Node) {
			isWanted := func(r state.Reader) bool { return isRequested(r, &t) }
			runner.Start(ctx, id, isWanted, func(ctx context.Context, view *state.View) jobs.Report {
				current, _ := state.BackupTransfers.Get(view, id)
				return w.transfer(ctx, &current)
			})
		}
		if runner.CancelObsolete() == 0 {
			w.removeFetched(ctx, view)
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ended:
		case <-watch.Changed():
			watch.Take()
		}
	}
}

// step is the work of a node for one state of a transfer. It completes the status, whose Result is the part so far.
type step func(w *Worker, ctx context.Context, t *core.BackupTransfer, status *core.BackupStatus) error

// stepOf returns the work for the state of a transfer; nil: the node has none.
func stepOf(t *core.BackupTransfer) step {
	switch {
	case t.State == core.TransferSending:
		return withRepository((*Worker).send)
	case t.State == core.TransferFetching && t.IsManaged():
		return withRepository((*Worker).fetch)
	case t.State == core.TransferFetching && t.Source != "":
		return (*Worker).fetchSource
	case t.State == core.TransferRestoring && t.Source != "":
		return (*Worker).replaceSource
	case t.State == core.TransferChecking:
		return withRepository((*Worker).checkInPlace)
	case t.State == core.TransferUndoing:
		return (*Worker).undoSource
	}
	return nil
}

// NeedsNode reports whether the node of a transfer does the step of its state.
func NeedsNode(t *core.BackupTransfer) bool { return stepOf(t) != nil }

// withRepository returns a step that first opens the repository.
func withRepository(
	do func(*Worker, context.Context, *restic.Repository, *core.BackupTransfer, *core.BackupPart) error,
) step {
	return func(w *Worker, ctx context.Context, t *core.BackupTransfer, status *core.BackupStatus) error {
		repository, err := w.awaitRepository(ctx)
		if err != nil {
			return err
		}
		return do(w, ctx, repository, t, status.Result)
	}
}

// awaitRepository repeats Open while the secret is unavailable.
func (w *Worker) awaitRepository(ctx context.Context) (repository *restic.Repository, failure error) {
	err := jobs.Persist(ctx, func(ctx context.Context) error {
		repository, _, failure = w.Open(ctx)
		if core.Retryable(failure) {
			return failure
		}
		return nil
	})
	return repository, cmp.Or(err, failure)
}

// isRequested reports whether a transfer is still in the same state, and waits for the result of its node.
func isRequested(r state.Reader, t *core.BackupTransfer) bool {
	current, _ := state.BackupTransfers.Get(r, t.ID())
	status, _ := state.BackupStatuses.Get(r, t.ID())
	return current.State == t.State && stepOf(&current) != nil && !status.IsFinal()
}

func (w *Worker) transfer(ctx context.Context, t *core.BackupTransfer) jobs.Report {
	status := core.BackupStatus{Result: new(t.BackupPart)}
	if err := stepOf(t)(w, ctx, t, &status); err != nil {
		status = core.BackupStatus{Failure: "node " + w.Node + ": " + Describe(err)}
		status.Mixed = errors.Is(err, volumedir.ErrMixed)
		status.Damaged = errors.Is(err, restic.ErrDamaged)
		if status.Damaged && t.IsManaged() { // the leader adds the command for the earlier backup
			status.Failure = "node " + w.Node + ": " + err.Error()
		}
	}

	status.Format = core.Format
	return func(tx *state.Tx) { state.BackupStatuses.Put(tx, t.ID(), status) }
}

// Describe returns the message of an error with its remedy, for a stored failure.
func Describe(err error) string {
	if e, ok := core.AsError(err); ok && e.Hint != "" {
		return err.Error() + " (" + e.Hint + ")"
	}
	return err.Error()
}

func (w *Worker) meta() core.Meta {
	return core.Meta{Principal: "agent:" + w.Node, Verb: string(core.VerbBackupReport), Origin: w.Node}
}

func (w *Worker) report(ctx context.Context, t *core.BackupTransfer, status core.BackupStatus) error {
	status.Format = core.Format
	_, err := w.State.Update(ctx, w.meta(), func(tx *state.Tx) error {
		if isRequested(tx, t) {
			state.BackupStatuses.Put(tx, t.ID(), status)
		}
		return nil
	})
	return err
}

// firstProgress is the first pause between two reports of progress. It grows, because each one stays in the log.
const firstProgress = 2 * time.Second

// reportProgress reports what measure returns, until stop is called.
func (w *Worker) reportProgress(
	ctx context.Context, t *core.BackupTransfer, measure func() (done, total int64),
) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		for began := time.Now(); retry.Pause(ctx, max(firstProgress, time.Since(began)/10)) == nil; {
			done, total := measure()
			_ = w.report(ctx, t, core.BackupStatus{Done: min(done, total), Total: total}) // the next one replaces it
		}
	})
	return func() {
		cancel()
		group.Wait()
	}
}
