package process_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

// soon is the time limit for detecting an exit on an idle machine.
const soon = time.Second

// childTakes measures how long this process currently takes to start a child and to detect its end.
func childTakes(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	if err := exec.Command("/bin/true").Run(); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func TestExits(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		script  string
		code    int
		signal  string
		message string
	}{
		{"exit 0", 0, "", "exited with status 0 after "},
		{"exit 3", 3, "", "exited with status 3 after "},
		{"kill -SEGV $$", -1, "SIGSEGV", "ended by SIGSEGV after "},
	} {
		spec := n.spec("/bin/sh", "-c", c.script)
		n.create(spec)
		exit := n.exited(spec.ID)
		if exit.Code != c.code || exit.Signal != c.signal || !strings.HasPrefix(exit.Message, c.message) || exit.OOM ||
			strings.Contains(exit.Message, "foreground") {
			t.Errorf("%q: exit is %+v", c.script, exit)
		}
		n.reopen()
		if again := *n.inspect(spec.ID).Exit; again != exit {
			t.Errorf("%q: after a restart of the driver the exit is %+v, it was %+v", c.script, again, exit)
		}
	}
}

// An instance keeps running when the driver dies. A new driver, which is not its parent, detects its end within a
// second.
func TestAdoption(t *testing.T) {
	n := newNode(t)
	n.close()
	fifo := filepath.Join(n.shared, "go")
	if err := syscall.Mkfifo(fifo, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(fifo, 0o666); err != nil {
		t.Fatal(err)
	}
	spec := n.spec("/bin/sh", "-c", "echo before; read line <"+fifo+"; echo after; exit 5")
	other := startOther(t, driverJob{Configure: n.req, Create: []sdk.InstanceSpec{spec}})
	other.done(t)
	other.kill()
	n.open()
	if i := n.inspect(spec.ID); i.State != sdk.StateRunning {
		t.Fatalf("after the driver's death the instance is %s: %+v", i.State, i.Exit)
	}
	seen := make(chan sdk.Instance, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		_ = n.driver.Watch(ctx, func(i sdk.Instance) error { // ends with ctx
			if i.State == sdk.StateExited {
				seen <- i
			}
			return nil
		})
	}()
	released := time.Now()
	if err := os.WriteFile(fifo, []byte("go\n"), 0); err != nil {
		t.Fatal(err)
	}
	select {
	case i := <-seen:
		if i.ID != spec.ID || i.Exit == nil {
			t.Fatalf("Watch reported %+v", i)
		}
		if late := time.Since(released); late > soon+10*childTakes(t) {
			t.Errorf("the exit was reported after %s", late)
		}
		// Some kernels report the exit status to other processes, but only after the parent has waited for the process.
		if i.Exit.Code != 5 && !strings.Contains(i.Exit.Message, "unknown") {
			t.Errorf("exit is %+v, want status 5, or that it is not known", *i.Exit)
		}
	case <-time.After(patience):
		t.Fatal("Watch did not report the exit")
	}
	if lines := n.logs(spec.ID); len(lines) != 2 || lines[0] != "before" || lines[1] != "after" {
		t.Errorf("logs are %q", lines)
	}
}

// An instance that ends while no driver runs is reported as exited and not started again.
func TestEndWhileAway(t *testing.T) {
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", "echo $$ >>"+n.shared+"/pid; exec sleep 3600")
	n.create(spec)
	n.eventually("the instance has written its number", func() bool { return len(n.pids("pid")) == 1 })
	pid := n.pids("pid")[0]
	n.close()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	n.eventually("the process is gone", func() bool { return !alive(pid) })
	n.open()
	if exit := n.exited(spec.ID); exit.At.IsZero() || exit.Message == "" {
		t.Errorf("exit is %+v", exit)
	}
	if again := n.create(spec); again.State != sdk.StateExited {
		t.Errorf("Create gives state %s", again.State)
	}
	if pids := n.pids("pid"); len(pids) != 1 {
		t.Errorf("the instance was started %d times", len(pids))
	}
}

// family is a script that starts a child, a child in its own session that ignores signals, and a grandchild whose
// parent is init.
func family(n *node) string {
	return `cd ` + n.shared + `
		(trap '' TERM HUP; while :; do sleep 0.05; done) & echo $! >>pids
		setsid sh -c 'trap "" TERM HUP; echo $$ >>pids; while :; do sleep 0.05; done' &
		(sh -c 'echo $$ >>pids; exec sleep 3600' &)
		echo $$ >>pids
		while [ "$(wc -l <pids)" != 4 ]; do sleep 0.01; done
		touch complete; `
}

func (n *node) createFamily(rest string) (sdk.InstanceSpec, []int) {
	n.Helper()
	spec := n.spec("/bin/sh", "-c", family(n)+rest)
	n.create(spec)
	n.eventually("the family is complete", func() bool {
		_, err := os.Stat(filepath.Join(n.shared, "complete"))
		return err == nil
	})
	return spec, n.pids("pids")
}

func (n *node) wantGone(pids []int) {
	n.Helper()
	for _, pid := range pids {
		if alive(pid) {
			n.Errorf("process %d is still there", pid)
		}
	}
}

// Destroy ends all processes that an instance has started.
func TestDestroyEndsTheFamily(t *testing.T) {
	n := newNode(t)
	spec, pids := n.createFamily("wait")
	began := time.Now()
	n.destroy(spec.ID, 300*time.Millisecond)
	if took := time.Since(began); took < 300*time.Millisecond {
		t.Errorf("Destroy took %s; processes that ignore the signal had less than the grace", took)
	}
	n.wantGone(pids)
	if _, err := os.Stat(filepath.Join(n.req.StateDir, "instances", spec.ID)); !os.IsNotExist(err) {
		t.Errorf("the instance's directory is still there: %v", err)
	}
}

// When the main process ends, the instance has exited and its remaining processes are killed. The exit message says so,
// because this happens to programs that run in the background.
func TestExitEndsTheFamily(t *testing.T) {
	n := newNode(t)
	spec, pids := n.createFamily("exit 0")
	if exit := n.exited(spec.ID); !strings.Contains(exit.Message, "must stay in the foreground") {
		t.Errorf("the exit is %q", exit.Message)
	}
	n.eventually("what was left behind is gone", func() bool {
		for _, pid := range pids {
			if alive(pid) {
				return false
			}
		}
		return true
	})
}

// Destroy waits until an instance has ended, and no longer.
func TestGrace(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		name, script string
		signal       string
		grace        time.Duration
		atLeast      time.Duration
	}{
		{"obeys at once", "trap 'exit 0' TERM", "SIGTERM", time.Minute, 0},
		{
			"needs a moment", "trap 'sleep 0.3; echo bye >" + n.shared + "/bye; exit 0' TERM", "SIGTERM", time.Minute,
			300 * time.Millisecond,
		},
		{"ignores it", "trap '' TERM", "SIGTERM", 400 * time.Millisecond, 400 * time.Millisecond},
		{"wants another signal", "trap '' TERM; trap 'exit 0' QUIT", "quit", time.Minute, 0},
		{"gets none", "trap '' TERM", "SIGTERM", 0, 0},
	} {
		spec := n.spec()
		ready := filepath.Join(n.shared, strings.ReplaceAll(c.name, " ", "-"))
		spec.Config = config(t, map[string]any{"stop_signal": c.signal, "command": []string{
			"/bin/sh", "-c", c.script + "; touch " + ready + "; while :; do sleep 0.02; done",
		}})
		n.create(spec)
		n.eventually("the instance is ready", func() bool {
			_, err := os.Stat(ready)
			return err == nil
		})
		began := time.Now()
		n.destroy(spec.ID, c.grace)
		if took := time.Since(began); took < c.atLeast || took > c.atLeast+time.Minute/2 {
			t.Errorf("%s: Destroy took %s", c.name, took)
		}
	}
	if _, err := os.Stat(filepath.Join(n.shared, "bye")); err != nil {
		t.Errorf("the instance could not finish its work: %v", err)
	}
}

// A program that waits for its children can finish its work, because the children get no signal before the program has
// ended.
func TestStopLeavesChildrenToTheirParent(t *testing.T) {
	n := newNode(t)
	report, ready := filepath.Join(n.shared, "report"), filepath.Join(n.shared, "ready")
	spec := n.spec("/bin/sh", "-c", `
		trap 'touch `+n.shared+`/asked' TERM
		(while [ ! -e `+n.shared+`/asked ]; do sleep 0.02; done; sleep 0.2; exit 7) & job=$!
		touch `+ready+`
		status=143
		while [ $status = 143 ]; do wait $job; status=$?; done # the signal interrupts it
		echo "job $status" >`+report)
	n.create(spec)
	n.eventually("the instance is ready", func() bool {
		_, err := os.Stat(ready)
		return err == nil
	})
	n.destroy(spec.ID, patience)
	if got, err := os.ReadFile(report); err != nil || string(got) != "job 7\n" {
		t.Errorf("the program reports %q, %v", got, err)
	}
}

// Processes that remain after the main process has been stopped, such as a server that a shell started without exec,
// also get the stop signal.
func TestStopReachesWhatIsLeftBehind(t *testing.T) {
	n := newNode(t)
	bye, ready := filepath.Join(n.shared, "bye"), filepath.Join(n.shared, "ready")
	server := `trap 'sleep 0.2; touch ` + bye + `; exit' TERM; touch ` + ready + `; while :; do sleep 0.02; done`
	spec := n.spec("/bin/sh", "-c", `/bin/sh -c "$0"; true`, server)
	n.create(spec)
	n.eventually("the server is ready", func() bool {
		_, err := os.Stat(ready)
		return err == nil
	})
	n.destroy(spec.ID, patience)
	if _, err := os.Stat(bye); err != nil {
		t.Errorf("the server could not finish its work: %v", err)
	}
}

// An interrupted Destroy can be repeated, and concurrent calls all succeed.
func TestDestroyIsInterrupted(t *testing.T) {
	n := newNode(t)
	spec, pids := n.createFamily("wait")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	interrupted := make(chan error, 1)
	go func() { interrupted <- n.driver.Destroy(ctx, spec.ID, time.Hour) }()
	n.eventually("the end of the instance is written down", func() bool {
		_, err := os.Stat(filepath.Join(n.req.StateDir, "tombstones", spec.ID))
		return err == nil
	})
	interrupt()
	if err := <-interrupted; err == nil {
		t.Error("Destroy returned no error although its context ended first")
	}
	_, err := n.driver.Create(t.Context(), spec)
	wantCode(t, err, sdk.CodeConflict, "was destroyed")
	n.reopen()
	if _, err := n.driver.Inspect(t.Context(), spec.ID); err != nil {
		t.Errorf("a half destroyed instance is not found any more: %v", err)
	}
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() { n.destroy(spec.ID, 0) })
	}
	group.Wait()
	n.wantGone(pids)
}

func TestUsage(t *testing.T) {
	n := newNode(t)
	busy := n.spec("/bin/sh", "-c", "while :; do :; done")
	idle := n.spec("/bin/sh", "-c", "dd if=/dev/zero bs=4M count=1 | sleep 3600") // dd keeps its buffer
	n.create(busy)
	n.create(idle)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var last map[string]sdk.Usage
	err := n.driver.Usage(ctx, 100*time.Millisecond, func(samples []sdk.Usage) error {
		last = map[string]sdk.Usage{}
		for _, s := range samples {
			last[s.ID] = s
		}
		if last[busy.ID].CPUNanos > uint64(200*time.Millisecond) && last[idle.ID].Memory >= 2<<20 {
			cancel()
		}
		return nil
	})
	if last[busy.ID].CPUNanos <= uint64(200*time.Millisecond) {
		t.Fatalf("the busy instance used %+v: %v", last[busy.ID], err)
	}
	if idle := last[idle.ID]; idle.CPUNanos > uint64(150*time.Millisecond) || idle.Memory < 2<<20 ||
		idle.Memory > 64<<20 {
		t.Errorf("the idle instance used %+v", idle)
	}
}
