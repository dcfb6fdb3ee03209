// Package drill restores a backup in a sandbox, and checks its services there. It has the side of the machine
// (drill.go), the choice of services (plan.go), and what makes their state fit one machine without a network
// (tame.go, spec.go). core/daemon/sandboxed is the program inside.
package drill

import (
	"bytes"
	"cmp"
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
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// InsideCommand is the command of instard that reads an Order, and prints Events.
const InsideCommand = "drill-inside"

// Request is a drill or a rehearsal.
type Request struct {
	core.BackupDrillRequest
	Repository *restic.Repository
	ClusterID  string // empty: the repository must have only one cluster, or From must be a name
	// Keys open the secrets. Without them, the password of the repository must be the operator's.
	Keys   []core.SecretKey
	Change *Change // nil: no rehearsal
	// Export writes an artifact of Change.
	Export   func(ctx context.Context, driver string, artifact core.Artifact, w io.Writer) error `json:"-"`
	Progress func(text string)                                                                   `json:"-"`
}

// Order is the input of the program inside.
type Order struct {
	Request
	Dir    string // of the sandbox
	Began  time.Time
	Backup core.Backup
	Restic restic.Invocation // on the machine

	Drivers Drivers
}

// ArtifactFile returns the file with an artifact of the change. It does not exist for an image of the backup.
func (o *Order) ArtifactFile(s *core.Spec) string {
	return filepath.Join(o.Dir, "new-"+s.Compute.Driver+"-"+filepath.Base(string(s.Artifact.Digest)))
}

// Event is a line of the output of the program inside.
type Event struct {
	Progress string
	Report   *core.DrillReport // so far; nil: as before
}

// Run runs a drill, and removes all that it has created. Every failure is in the report.
func (c Config) Run(ctx context.Context, request Request) (report core.DrillReport) {
	limit := cmp.Or(c.Timeout, defaultTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it has not ended within its timeout of %s; %s",
		limit, setting.InBlock("drills", "timeout", (2*limit).String())))
	defer cancel()

	if err := c.run(ctx, &Order{Request: request, Began: time.Now()}, &report); err != nil {
		report.Failure = strings.TrimPrefix(report.Failure+"; "+backups.Describe(err), "; ")
	}
	for i := range report.Services {
		if s := &report.Services[i]; s.Outcome == "" {
			s.Outcome, s.Failure = core.DrillUntested, &core.Failure{Message: "the drill has ended before"}
		}
	}
	shorten(&report)
	return report
}

func (c Config) run(ctx context.Context, order *Order, report *core.DrillReport) (err error) {
	if err := CheckRoot(); err != nil {
		return err
	}
	limits, err := c.limits()
	if err != nil {
		return err
	}
	if err := sandbox.Sweep(c.Dir); err != nil {
		return fmt.Errorf("remove an earlier sandbox: %w", err)
	}

	order.Progress("reading the repository")
	if err := order.open(ctx); err != nil {
		return err
	}
	report.Backup, report.Taken = order.Backup.Name, order.Backup.Time

	box, err := sandbox.Create(c.Dir, limits)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, box.Close()) }()
	order.Dir = box.Dir

	if err := CheckRoom(box.Dir, stateCopies*stateBytes(&order.Backup)); err != nil {
		return err
	}
	ctx, stop := whileRoomLasts(ctx, box.Dir)
	defer stop()
	if err := order.copyDrivers(c.Drivers()); err != nil {
		return err
	}
	if err := order.exportArtifacts(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if err := order.copyOriginals(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}

	err = c.runInside(ctx, box, order, report)
	if _, failure := Verdict(nil, report); cmp.Or(err, failure) != nil && box.HasLackedMemory() {
		return fmt.Errorf("a program was killed for lack of memory; the limit of the drill is %d MiB; %s", limits.Memory>>20,
			setting.InBlock("drills", "memory", fmt.Sprintf("%dMiB", 2*limits.Memory>>20)))
	}
	return cmp.Or(context.Cause(ctx), err)
}

// CheckRoot returns an error if this process cannot make a sandbox.
func CheckRoot() error {
	if os.Geteuid() != 0 {
		return core.Errorf(core.CodeUnsupported, "the sandbox of a drill needs an instard that runs as root")
	}
	return nil
}

// open chooses the backup.
func (o *Order) open(ctx context.Context) error {
	catalog, err := backupindex.ListFor(ctx, o.Repository, o.From)
	if err != nil {
		return err
	}
	chosen, err := catalog.Choose(backupindex.Choice{From: o.From, ClusterID: o.ClusterID})
	if err != nil {
		return err
	}
	for _, other := range catalog.Backups(o.ClusterID) {
		if other.ClusterID != chosen.ClusterID && !backupindex.IsName(o.From) {
			return core.Errorf(core.CodeInvalid, "the repository has backups of several clusters").WithHint(
				"give -cluster-id %s for %s, or %s for %s", chosen.ClusterID, chosen.Cluster, other.ClusterID, other.Cluster)
		}
	}

	o.Backup, err = catalog.Read(ctx, o.Repository, chosen.Name)
	if err != nil {
		return err
	}
	o.Restic, err = o.Repository.Invocation()
	return err
}

// exportArtifacts puts the artifacts of a change into the sandbox, which reaches none of their sources.
func (o *Order) exportArtifacts(ctx context.Context) error {
	if o.Change == nil {
		return nil
	}
	for _, d := range o.Change.Set.Services {
		artifact := d.Spec.Artifact
		isSaved := slices.ContainsFunc(o.Backup.Images, func(i core.BackupImage) bool { return i.Digest == artifact.Digest })
		if artifact.Digest == "" || isSaved || o.Drivers.WhyUntestable(&d.Spec) != "" {
			continue
		}

		file, err := os.OpenFile(o.ArtifactFile(&d.Spec), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, os.ErrExist) {
			continue
		}
		if err != nil {
			return err
		}
		o.Progress("fetching the artifact of " + d.Name)
		if err := errors.Join(o.Export(ctx, d.Spec.Compute.Driver, artifact, file), file.Close()); err != nil {
			return fmt.Errorf("the artifact of %s: %w", d.Name, err)
		}
	}
	return nil
}

func (c Config) runInside(ctx context.Context, box *sandbox.Sandbox, order *Order, report *core.DrillReport) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	input, err := json.Marshal(order)
	if err != nil {
		return err
	}

	var complaints bytes.Buffer
	events, output := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- errors.Join(box.Run(ctx, sandbox.Command{
			Args: []string{program, InsideCommand}, Env: []string{"PATH=" + os.Getenv("PATH")}, Hide: c.Hide,
			Stdin: bytes.NewReader(input), Stdout: output, Stderr: &complaints,
		}), output.Close())
	}()

	unreadable := readEvents(events, order.Progress, report)
	_ = events.Close() // never fails
	if err := cmp.Or(<-ended, unreadable); err != nil {
		return fmt.Errorf("the sandbox has failed: %w: %.1000s", err, bytes.TrimSpace(complaints.Bytes()))
	}
	return nil
}

func readEvents(from io.Reader, progress func(string), report *core.DrillReport) error {
	for decoder := json.NewDecoder(from); decoder.More(); {
		var event Event
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		progress(event.Progress)
		if event.Report != nil {
			*report = *event.Report
		}
	}
	return nil
}
