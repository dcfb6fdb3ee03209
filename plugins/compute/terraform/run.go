package terraform

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// run is a job that runs.
type run struct {
	pid     int
	destroy bool
	ended   chan struct{} // closed when the job has ended
}

// pollEvery is how often a job that another process has started is checked.
const pollEvery = 100 * time.Millisecond

// start starts a job for an instance. The caller holds the instance's id, and no job runs.
func (t *target) start(i *instance, destroy bool, hidden secrets) (*run, error) {
	j, err := t.job(i, destroy)
	if err != nil {
		return nil, err
	}
	j.Secrets = hidden
	if _, err := os.Stat(filepath.Join(i.dir, logFile)); err == nil {
		j.Alone = true
	}
	lock, err := tryLock(i.dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = lock.Close() }() // the job has inherited it, and so keeps the lock until it ends
	text, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	errs, err := os.OpenFile(filepath.Join(i.dir, "job.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = errs.Close() }()                    // the job has it
	command := exec.Command("/proc/self/exe", jobArgument) // it goes on when the call ends
	command.Stdin, command.Stderr, command.ExtraFiles = bytes.NewReader(text), errs, []*os.File{lock}
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := command.Start(); err != nil {
		return nil, err
	}
	if _, err := lock.WriteAt([]byte(strconv.Itoa(command.Process.Pid)+"\n"), 0); err != nil {
		t.log.Warn("the job cannot be interrupted by another driver process", "error", err)
	}
	r := &run{pid: command.Process.Pid, destroy: destroy, ended: make(chan struct{})}
	i.mu.Lock()
	i.run = r
	i.mu.Unlock()
	go func() { // not in t.Calls: the driver may end before the job
		err := command.Wait()
		t.ended(i, r, err)
	}()
	return r, nil
}

// ended reads the result of a job.
func (t *target) ended(i *instance, r *run, err error) {
	if err != nil {
		t.log.Error("a job has failed", "instance", i.record.Spec.ID, "error", err)
	}
	if err := i.read(); err != nil && t.Calls.Context().Err() == nil {
		t.log.Error("the result of a job cannot be read", "instance", i.record.Spec.ID, "error", err)
	}
	i.mu.Lock()
	i.run = nil
	i.mu.Unlock()
	close(r.ended)
	if !r.destroy && t.find(i.record.Spec.ID) == i {
		t.Watchers.Changed(i.view())
	}
}

// resume follows the job that a previous process of the driver has started. If that was killed with its job, it
// encrypts the state that is left.
func (t *target) resume(i *instance) error {
	lock, err := tryLock(i.dir)
	if err == nil {
		defer unlock(lock)
		return errors.Join(i.read(), seal(i.dir, t.key)) // the job may have ended since the instance was read
	}
	if !errors.Is(err, errBusy) {
		return err
	}
	text, err := os.ReadFile(filepath.Join(i.dir, lockFile))
	if err != nil {
		return err
	}
	_, missing := os.Stat(filepath.Join(i.dir, destroyingFile))
	r := &run{destroy: missing == nil, ended: make(chan struct{})}
	r.pid, _ = strconv.Atoi(strings.TrimSpace(string(text))) // 0 if the driver was killed before it wrote it
	i.mu.Lock()
	i.run = r
	i.mu.Unlock()
	t.Calls.Go(func() {
		for {
			if lock, err := tryLock(i.dir); !errors.Is(err, errBusy) {
				if err == nil {
					unlock(lock)
				}
				t.ended(i, r, nil)
				return
			}
			if retry.Pause(t.Calls.Context(), pollEvery) != nil {
				return
			}
		}
	})
	return nil
}

// errBusy says that another process has the lock.
var errBusy = errors.New("a job runs for the instance")

// tryLock locks a folder, as long as the file is open in any process.
func tryLock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = errBusy
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// unlock releases the lock of tryLock. Closing alone is not enough: a job that another goroutine is starting shares the
// lock until it has loaded its program.
func unlock(lock *os.File) {
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_UN) // fails only if the file is closed
	_ = lock.Close()                                   // nothing was written
}

// wait returns when the job has ended.
func (r *run) wait(ctx context.Context) error {
	select {
	case <-r.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// interrupt asks a job to stop. Terraform then ends after the resources that it is creating.
func (r *run) interrupt() error {
	if r.pid == 0 {
		return nil
	}
	if err := syscall.Kill(r.pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("interrupt terraform: %w", err)
	}
	return nil
}
