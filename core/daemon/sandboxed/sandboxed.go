// Package sandboxed is the program inside the sandbox of a drill. It runs a standalone daemon, lets the client restore
// the site into it, and starts and checks the services. It stops nothing, because all ends with the sandbox.
package sandboxed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// runDir is in memory. It has all files with credentials.
	runDir    = "/run/instar-drill"
	apiSocket = runDir + "/instar.sock"
	nodeName  = "drill"
	pollEvery = 50 * time.Millisecond
)

// run is one drill.
type run struct {
	drill.Order
	daemon.Internals // after the restore of the state
	api              *client.Client

	plan   drill.Plan
	users  map[string]string // the default user of the target in production, by service
	report core.DrillReport
	// keptIDs is the uid_range in production of the services that keep their user; zero: the default.
	keptIDs idRange

	// declared has the services of a change that the sandbox can run, and changed has their remarks.
	declared []core.Declared
	changed  drill.Plan

	mu     sync.Mutex
	events *json.Encoder
	said   string
}

// Run reads a drill.Order, does it, and writes each drill.Event.
func Run(ctx context.Context, version string, in io.Reader, out io.Writer) error {
	if !sandbox.IsInside() {
		return errors.New("only instard itself runs this command")
	}
	r := &run{events: json.NewEncoder(out)}
	if err := json.NewDecoder(in).Decode(&r.Order); err != nil {
		return err
	}
	r.report.Backup, r.report.Taken = r.Backup.Name, r.Backup.Time

	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if err := cmp.Or(r.perform(ctx, version, abort), context.Cause(ctx)); err != nil {
		r.report.Failure = backups.Describe(cmp.Or(context.Cause(ctx), err))
	}
	return r.emit(drill.Event{Progress: "removing the sandbox", Report: &r.report})
}

func (r *run) perform(ctx context.Context, version string, abort func(error)) (err error) {
	if err := r.prepareMachine(); err != nil {
		return err
	}
	r.api, err = client.New("unix://" + apiSocket)
	if err != nil {
		return err
	}
	config, err := r.daemonConfig(version)
	if err != nil {
		return err
	}

	started := make(chan daemon.Internals, 2)
	go func() { abort(runDaemon(ctx, config, started)) }()
	if err := r.restore(ctx, started); err != nil {
		return err
	}
	if err := r.completeData(ctx); err != nil {
		return err
	}
	r.report.Restore = since(r.Began)

	running, err := r.examine(ctx, r.plan, "", func(all []core.ServiceDrill) { r.report.Services = all })
	if err != nil {
		return err
	}
	if r.Change != nil {
		return r.rehearse(ctx, running)
	}

	// This machine has the keys, and may have the source of an artifact. After the loss of the site, none has.
	for _, gap := range r.Backup.Missing {
		if gap.What == core.SecretsContent || gap.What == core.ArtifactsContent {
			return fmt.Errorf("the backup lacks %s: %s", gap.What, gap.Reason)
		}
	}
	return nil
}

func (r *run) daemonConfig(version string) (daemon.Config, error) {
	access, err := json.Marshal(backupindex.Secret{Access: r.repository().Access})
	return daemon.Config{
		DataDir: filepath.Join(r.Dir, "d"), Node: nodeName, Version: version, Socket: apiSocket, Volumes: []string{"/"},
		PluginDirs: []string{r.PluginDir()}, AutoLock: true,
		Scanner: filepath.Join(runDir, "no-scanner"), Sandbox: &daemon.Sandbox{BackupAccess: access, Prepare: r.prepare},
	}, err
}

// repository returns the repository for calls from the sandbox. Its restic adds the real address and the credentials.
func (r *run) repository() *restic.Repository {
	return &restic.Repository{Access: restic.Access{
		Address: restic.Redact(r.Repository.Address), Password: r.Repository.Password,
	}}
}

// runDaemon runs an empty daemon, and after the restore of the state a second one.
func runDaemon(ctx context.Context, config daemon.Config, started chan<- daemon.Internals) error {
	for {
		d, err := daemon.New(config)
		if err != nil {
			return err
		}
		if err := d.Start(ctx); err != nil {
			return withoutPart(err)
		}
		started <- d.Internals()

		if err := errors.Join(d.Wait(), d.Close()); !errors.Is(err, daemon.ErrRestored) {
			return fmt.Errorf("the daemon of the drill has ended: %w", err)
		}
	}
}

// withoutPart omits the name of the part that did not start, if the error is one for users.
func withoutPart(err error) error {
	if known, is := core.AsError(err); is && known.Hint != "" {
		return known
	}
	return err
}

func (r *run) emit(event drill.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if event.Progress == r.said {
		return nil
	}
	r.said = event.Progress
	return r.events.Encode(event)
}

// say reports progress.
func (r *run) say(text string) {
	_ = r.emit(drill.Event{Progress: text}) // without a reader, the sandbox ends
}

// until polls a condition.
func until(ctx context.Context, isDone func() bool) error {
	for !isDone() {
		if err := retry.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

func since(began time.Time) core.Duration {
	return core.Duration(time.Since(began).Round(100 * time.Millisecond))
}

// replaceFile does not follow a link, which may lead into /run.
func replaceFile(path, content string, mode os.FileMode) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(content), mode)
}
