package plane

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
)

// WorkerArgument makes the driver's binary run the relay process: BINARY WorkerArgument DIR [take-over].
const WorkerArgument = "carry-connections"

const takeOverArgument = "take-over"

// ErrEnded means that the driver has ended the relay.
var ErrEnded = errors.New("the relay has been ended")

// Work is the main function of the relay process.
func Work(args []string, log hclog.Logger) {
	if len(args) < 3 {
		log.Error("missing arguments: the driver starts this process")
		os.Exit(2)
	}
	err := Run(args[2], len(args) > 3 && args[3] == takeOverArgument, log)
	if err != nil && !errors.Is(err, ErrRunning) {
		log.Error("the relay has failed", "dir", args[2], "error", err)
		os.Exit(1)
	}
}

// Worker is the driver's client of the relay process. Its methods must not be called concurrently.
type Worker struct {
	dir   string
	log   hclog.Logger
	link  *handover.Link // nil if not connected
	ended bool
	// unanswered is the number of consecutive calls that have run out of time.
	unanswered int
}

// unansweredLimit is the number of calls, of startTimeout each, after which a silent process is replaced. Calls are
// counted instead of seconds, so a pause of the whole machine counts once.
const unansweredLimit = 3

// NewWorker returns a client of the relay process of a state directory. The first call starts the process if it does
// not run.
func NewWorker(dir string, log hclog.Logger) *Worker { return &Worker{dir: dir, log: log} }

// Upgrade replaces the relay process if it runs another binary than this one.
func (w *Worker) Upgrade() error {
	w.ended = false
	report, err := w.callWithRetry(call{})
	if err == nil && runsOwnBinary(report.PID) {
		return nil
	}
	if err == nil {
		w.log.Info("replacing the relay process of another version", "pid", report.PID, "connections", report.Conns)
	}
	pid, err := w.start(takeOverArgument)
	if err != nil {
		return err
	}
	w.disconnect()
	for deadline := time.Now().Add(2 * startTimeout); time.Now().Before(deadline); <-time.After(startPoll) {
		report, err = w.callOnce(call{})
		if err == nil && report.PID == pid {
			return nil
		}
		w.disconnect()
		if !isAlive(pid) {
			return fmt.Errorf("the new process %d has ended; see the driver's log", pid)
		}
	}
	return errors.Join(fmt.Errorf("the new process %d has not taken over in time", pid), err)
}

// Reload makes the process read the whole desired state again, or only new changes. It returns the same as Check.
func (w *Worker) Reload(isWhole bool) (Report, error) {
	return w.callWithRetry(call{Reload: true, Changed: !isWhole, Brief: true})
}

// Check is like Report, but without Reaches, so its cost does not grow with the instances.
func (w *Worker) Check() (Report, error) { return w.callWithRetry(call{Brief: true}) }

// Report returns the state of the process. It starts the process again if it has ended. cursor may be empty.
func (w *Worker) Report(cursor string) (Report, error) { return w.callWithRetry(call{Since: cursor}) }

// Detach closes the connection to the process. The process continues.
func (w *Worker) Detach() {
	w.ended = true
	w.disconnect()
}

// End ends the process with all its connections.
func (w *Worker) End() error {
	w.ended = true
	err := w.connect()
	if errors.Is(err, handover.ErrNoProcess) {
		return nil
	}
	if err != nil {
		return err
	}
	defer w.disconnect()
	w.link.SetTimeout(startTimeout)
	if err := w.link.Send(call{End: true}); err != nil {
		return err
	}
	_ = w.link.Receive(&retired{}) // an answer, or an error because the process has ended
	return nil
}

// callWithRetry makes one call. It connects again if a new process has taken over, and starts a process if none runs.
func (w *Worker) callWithRetry(c call) (Report, error) {
	if w.ended {
		return Report{}, ErrEnded
	}
	started := false
	for deadline := time.Now().Add(startTimeout); ; <-time.After(startPoll) {
		report, err := w.callOnce(c)
		if err == nil {
			return report, nil
		}
		w.disconnect()
		if errors.Is(err, handover.ErrNoProcess) && !started {
			if _, err := w.start(); err != nil {
				return report, err
			}
			started = true
		}
		if time.Now().After(deadline) {
			return report, err
		}
	}
}

// callOnce makes one call without a retry.
func (w *Worker) callOnce(c call) (report Report, err error) {
	if err := w.connect(); err != nil {
		return report, err
	}
	w.link.SetTimeout(startTimeout)
	err = w.link.Send(c)
	if err == nil {
		err = w.link.Receive(&report)
	}

	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.unanswered++
	} else {
		w.unanswered = 0
	}
	if w.unanswered >= unansweredLimit {
		w.killSilent()
	}
	return report, err
}

// killSilent ends a process that does not answer, so that the next call starts another one. It cannot hand over its
// listeners, but the next process finds their addresses on disk.
func (w *Worker) killSilent() {
	process, err := w.link.Peer()
	if err == nil {
		w.log.Error("replacing a relay process that does not answer", "pid", process.Pid)
		err = errors.Join(process.Kill(), process.Release())
	}
	if err != nil {
		w.log.Error("cannot end the relay process that does not answer", "error", err)
	}
}

func (w *Worker) connect() (err error) {
	if w.link == nil {
		w.link, err = handover.Dial(w.dir)
	}
	return err
}

func (w *Worker) disconnect() {
	if w.link != nil {
		_ = w.link.Close() // the next call connects again
		w.link = nil
	}
}

// start runs this binary as a relay process. The process has its own session, and continues when the driver ends.
func (w *Worker) start(arguments ...string) (pid int, err error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{os.Args[0], WorkerArgument, w.dir}, arguments...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start the relay process: %w", err)
	}
	go func() {
		err := cmd.Wait()
		w.log.Info("a relay process has ended", "pid", cmd.Process.Pid, "end", err)
	}()
	return cmd.Process.Pid, nil
}

// runsOwnBinary reports whether a process executes the same file as this one.
func runsOwnBinary(pid int) bool {
	own, err := os.Stat("/proc/self/exe")
	if err != nil {
		return false
	}
	other, err := os.Stat("/proc/" + strconv.Itoa(pid) + "/exe")
	return err == nil && os.SameFile(own, other)
}

func isAlive(pid int) bool {
	_, err := os.Stat("/proc/" + strconv.Itoa(pid) + "/exe") // a zombie has none
	return err == nil
}
