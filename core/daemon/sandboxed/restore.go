package sandboxed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/state"
)

// restore brings back the state, the secrets and the data. A service that does not get all it needs has its outcome.
func (r *run) restore(ctx context.Context, started <-chan daemon.Internals) error {
	r.say("restoring the state of backup " + r.Backup.Name)
	select {
	case <-started:
	case <-ctx.Done():
		return ctx.Err()
	}

	failure := r.runClient(ctx)
	select {
	case r.Internals = <-started:
	default:
		return cmp.Or(failure, errors.New("the state was not restored"))
	}
	if ctx.Err() != nil || state.IsFrozen(r.State.View()) {
		return cmp.Or(failure, errors.New("the recovery was not approved"))
	}

	isExplained := false
	for _, s := range r.plan {
		if err := cmp.Or(r.confirmData(ctx, s, failure), r.confirmSources(s, failure)); err != nil {
			s.Outcome, s.Failure, isExplained = core.DrillFailed, &core.Failure{Message: err.Error()}, true
		}
	}
	if failure != nil && !isExplained {
		return failure
	}

	return r.confirmSecrets(ctx)
}

// runClient runs the command that an operator would run after the loss of the site.
func (r *run) runClient(ctx context.Context) error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(own), "instar"), "backup", "restore", "-all", "-yes",
		"-address", "unix://"+apiSocket, "-repository", r.repository().Address, "-password-file", passwordFile,
		"-from", r.Backup.Name, fmt.Sprint("-without-secrets=", len(r.Keys) > 0))
	var complaints bytes.Buffer
	cmd.Stderr = &complaints

	ended := make(chan error, 1)
	go func() { ended <- cmd.Run() }()
	for tick := time.Tick(250 * time.Millisecond); ; {
		select {
		case err := <-ended:
			if err == nil {
				return nil
			}
			text := strings.Join(strings.Fields(complaints.String()), " ")
			return fmt.Errorf("the restore fails: %s", cmp.Or(text[max(0, len(text)-500):], err.Error()))
		case <-tick:
			r.sayTransfers(ctx)
		}
	}
}

func (r *run) sayTransfers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	jobs, _ := r.api.BackupJobs(ctx, client.List{}) // the daemon may be restarting
	for _, job := range jobs.Items {
		if job.IsRunning() && len(job.Transfers) > 0 {
			r.say(job.Progress)
		}
	}
}

// confirmData checks that the managed volumes of a service are restored, and notes their age.
func (r *run) confirmData(ctx context.Context, s *drill.Service, ofClient error) error {
	v := r.State.View()
	for _, id := range s.Data {
		vol, _ := state.Volumes.Get(v, id)
		for _, job := range state.BackupJobs.All(v) {
			if job.Service != "" && state.IsNamed(v, vol.Service, job.Service) && job.Failure != "" {
				return errors.New(job.Failure)
			}
		}
		restore, _ := state.VolumeRestores.Get(v, vol.Service)
		if restore.State != core.VolumeRestored || vol.Node != nodeName {
			return fmt.Errorf("volume %s is not restored: %w", id, cmp.Or(ofClient, errors.New("no backup has it")))
		}

		from := r.Backup
		if restore.Snapshot != from.Name {
			var err error
			from, err = r.api.Backup(ctx, restore.Snapshot)
			if err != nil {
				return err
			}
			s.Note("its data is from the earlier backup " + from.Name)
		}
		for _, part := range from.Parts {
			if slices.Contains(part.Contents(), core.VolumeContent(id)) {
				r.noteAge(s, &part)
			}
		}
	}
	return nil
}

func (r *run) noteAge(s *drill.Service, part *core.BackupPart) {
	s.DataAge = max(s.DataAge, core.Duration(max(r.Began.Sub(part.Taken).Round(time.Second), time.Second)))
}

// confirmSecrets gives the daemon the keys of the leader, and finds the services that lack one.
func (r *run) confirmSecrets(ctx context.Context) error {
	if _, err := r.Secrets.Adopt(ctx, r.Keys); err != nil {
		return err
	}

	for _, s := range r.plan.Open() {
		for _, pin := range s.Spec.Secrets {
			value, _ := state.SecretValues.Get(r.State.View(), core.SecretValueID(pin.Name, pin.Number))
			switch {
			case !r.Secrets.Lost(&value):
			case len(r.Keys) > 0:
				s.Skip("the cluster no longer has the backup's key of the secret " + pin.Name + " (instar backup create)")
			default:
				s.Fail(core.Failure{Message: "the backup lacks the key of the secret " + pin.Name})
			}
		}
	}
	return nil
}
