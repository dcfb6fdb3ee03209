package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

// result is the end of one attempt at a job.
type result struct {
	err       error
	output    string
	took      time.Duration // without compiling the test
	processor time.Duration // that the job and all its descendants have used
}

// executor runs jobs as processes.
type executor struct {
	dir   string // for the test programs
	apart string // the script that gives a test a network of its own

	mu    sync.Mutex // Go does not share the work of builds that run at once
	built map[string]bool
}

func newExecutor(dir, apart string) *executor {
	return &executor{dir: dir, apart: apart, built: map[string]bool{}}
}

func (e *executor) execute(ctx context.Context, j job) result {
	if j.isStep() {
		return runProcess(adopting(ctx, ".ci/soak", j.folder))
	}

	program, built := e.build(ctx, j)
	if built.err != nil {
		return built
	}

	limit := 30 * time.Minute
	if j.takesHours {
		limit = 80 * time.Minute
	}
	name := cmp.Or(j.test.Name, `\w+`)
	cmd := adopting(ctx, e.apart, program, "-test.v", "-test.run=^"+name+"$", "-test.timeout="+limit.String())
	cmd.Dir = j.folder
	cmd.Env = append(cmd.Env, "INSTAR_TEST_SCHEDULED=1") // see need.IsScheduled
	if !j.isAlone {
		cmd.Args = append(cmd.Args, "-test.parallel=2")
	}
	if j.test.Kind == catalog.Raced {
		cmd.Env = append(cmd.Env, "INSTAR_TEST_BIN=") // the harness builds the programs with the race detector
	}
	if j.round > 0 {
		cmd.Args = append(cmd.Args, "-test.short", "-test.shuffle=on", "-test.v=false")
		cmd.Env = append(cmd.Env, pausesVariable+"=1")
		return runProcess(cmd)
	}
	if j.suite != "" {
		folder, unpacked := e.unpack(ctx, j.suite)
		if unpacked.err != nil {
			return unpacked
		}
		cmd.Env = append(cmd.Env, "PATH="+folder+":"+os.Getenv("PATH"))
	}

	// A test that is skipped, or excluded by a build constraint, exits with 0, too.
	r := runProcess(cmd)
	if r.err == nil && !regexp.MustCompile(`--- PASS: `+name+` \(`).MatchString(r.output) {
		r.err = errSkipped
	}
	return r
}

// unpack returns the folder with the programs of a suite of Debian, which it names in the last line of its output.
func (e *executor) unpack(ctx context.Context, suite string) (folder string, r result) {
	e.mu.Lock()
	defer e.mu.Unlock()

	r = runProcess(exec.CommandContext(ctx, ".ci/debian", suite))
	lines := strings.Split(strings.TrimSpace(r.output), "\n")
	return lines[len(lines)-1], r
}

var errSkipped = errors.New("skipped")

// build compiles the tests of a job's folder, unless it has done that already.
func (e *executor) build(ctx context.Context, j job) (program string, r result) {
	e.mu.Lock()
	defer e.mu.Unlock()

	program = filepath.Join(e.dir, fmt.Sprintf("%s-%s.test", strings.ReplaceAll(j.folder, "/", "-"), j.test.Kind))
	if e.built[program] {
		return program, result{}
	}

	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", program)
	cmd.Dir = j.folder
	if j.test.Kind == catalog.Raced {
		cmd.Args, cmd.Env = append(cmd.Args, "-race"), append(os.Environ(), "CGO_ENABLED=1")
	}
	r = runProcess(cmd)
	e.built[program] = r.err == nil
	return program, r
}

// runProcess runs a command in a process group of its own, and kills that group when the command's context ends.
func runProcess(cmd *exec.Cmd) result {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second // a daemon that outlives the test may keep its output open

	began := time.Now()
	output, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrWaitDelay) {
		err = nil
	}

	r := result{err: err, output: string(output), took: time.Since(began)}
	if cmd.ProcessState != nil {
		r.processor = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return r
}
