package guard

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestMain lets the test binary be a process that freezes a group until its input ends, and then prints the result.
func TestMain(m *testing.M) {
	if len(os.Args) != 3 || os.Args[0] != "freeze" {
		os.Exit(m.Run())
	}
	z := Freezer{Dir: os.Args[1], Logger: hclog.NewNullLogger()}
	_, err := z.WhileFrozen(context.Background(), os.Args[2], func(context.Context) error {
		fmt.Println("frozen")
		_, _ = os.Stdin.Read(make([]byte, 1))
		return nil
	})
	fmt.Println(err)
}

// program is a process in a control group of its own, which appends to a file all the time.
type program struct {
	*testing.T
	Freezer
	cgroup, file string
	freezer      freezer
}

// withPrograms runs a test for each version of cgroup in which it can create a group.
func withPrograms(t *testing.T, test func(p *program)) {
	t.Parallel()
	for version, mounts := range map[string][]string{
		"v1": {"/sys/fs/cgroup/freezer"}, "v2": {"/sys/fs/cgroup/unified", "/sys/fs/cgroup"},
	} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			for _, mount := range mounts {
				if _, err := freezerOf(mount); err != nil {
					continue
				}
				cgroup, err := os.MkdirTemp(mount, "instar-guard-test-") //nolint:usetesting // a control group
				if err == nil {
					test(startProgram(t, cgroup))
					return
				}
			}
			t.Skip("needs root, and cgroup " + version)
		})
	}
}

func startProgram(t *testing.T, cgroup string) *program {
	p := &program{T: t, cgroup: cgroup, file: filepath.Join(t.TempDir(), "written")}
	p.Freezer = Freezer{Dir: t.TempDir(), Logger: hclog.NewNullLogger()}
	p.freezer, _ = freezerOf(cgroup)
	cmd := exec.Command("sh", "-c", `echo $$ > "$1/cgroup.procs" && while echo >> "$2"; do sleep 0.01; done`,
		"-", cgroup, p.file)
	p.must(cmd.Start())
	t.Cleanup(func() {
		_, _, _ = thaw(cgroup), cmd.Process.Kill(), cmd.Wait()
		waittest.Until(t, "the group is removed", func() bool { return os.Remove(cgroup) == nil })
	})
	p.awaitWrite()
	return p
}

func (p *program) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *program) written() int {
	data, _ := os.ReadFile(p.file)
	return len(data)
}

func (p *program) awaitWrite() {
	p.Helper()
	before := p.written()
	waittest.Until(p, "the program writes", func() bool { return p.written() > before })
}

// guards returns the pids of the guards of the program.
func (p *program) guards() (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.HasPrefix(string(line), processName+"\x00"+p.Dir+"/") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// awaitClean waits until the program runs, and neither a lease nor a guard is left.
func (p *program) awaitClean() {
	p.Helper()
	p.awaitWrite()
	waittest.Until(p, "lease and guard are gone", func() bool {
		leases, _ := os.ReadDir(p.Dir)
		return len(leases) == 0 && len(p.guards()) == 0
	})
}

// freezeElsewhere freezes the program in another process. finish ends its work, and returns its error as text.
func (p *program) freezeElsewhere() (other *os.Process, finish func() string) {
	cmd := &exec.Cmd{Path: ownBinary, Args: []string{"freeze", p.Dir, p.cgroup}}
	input, err := cmd.StdinPipe()
	p.must(err)
	output, err := cmd.StdoutPipe()
	p.must(err)
	p.must(cmd.Start())
	p.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	lines := bufio.NewScanner(output)
	if !lines.Scan() || lines.Text() != "frozen" || !p.freezer.isFrozen() {
		p.Fatalf("the program is not frozen: %s", lines.Text())
	}
	return cmd.Process, func() string {
		p.must(input.Close())
		lines.Scan()
		return lines.Text()
	}
}

func (p *program) staysFrozenFor(d time.Duration) {
	pause, err := p.WhileFrozen(p.Context(), p.cgroup, func(context.Context) error {
		before := p.written()
		<-time.After(d)
		if after := p.written(); after != before {
			p.Errorf("a frozen program has written %d bytes", after-before)
		}
		return nil
	})
	if err != nil || pause < d {
		p.Errorf("the pause was %s, want at least %s: %v", pause, d, err)
	}
	p.awaitClean()
}

func TestFrozenProgramWritesNothing(t *testing.T) {
	withPrograms(t, func(p *program) { p.staysFrozenFor(200 * time.Millisecond) })
}

func TestFreezeOutlastsItsFirstDeadline(t *testing.T) {
	soak.Slow(t)
	withPrograms(t, func(p *program) { p.staysFrozenFor(leaseTime + time.Second) })
}

func TestGuardThawsAfterAKill(t *testing.T) {
	withPrograms(t, func(p *program) {
		other, _ := p.freezeElsewhere()
		p.must(other.Kill())
		p.awaitClean()
	})
}

func TestGuardThawsAfterTheDeadline(t *testing.T) {
	soak.Slow(t)
	withPrograms(t, func(p *program) {
		other, finish := p.freezeElsewhere()
		p.must(other.Signal(syscall.SIGSTOP))
		p.awaitClean()
		p.must(other.Signal(syscall.SIGCONT))
		if got := finish(); !strings.HasPrefix(got, ErrThawed.Error()) {
			p.Errorf("a freeze that has ended early returns %q", got)
		}
	})
}

func TestNextStartThawsAfterBothWereKilled(t *testing.T) {
	withPrograms(t, func(p *program) {
		other, _ := p.freezeElsewhere()
		guard := p.guards()[0]
		p.must(syscall.Kill(guard, syscall.SIGSTOP)) // so that it does not see the end of the other process
		p.must(other.Kill())
		p.must(syscall.Kill(guard, syscall.SIGKILL))
		waittest.Until(p, "the guard has ended", func() bool { return len(p.guards()) == 0 })
		if !p.freezer.isFrozen() {
			p.Fatal("the program is thawed already")
		}
		p.must(ThawAll(p.Dir))
		p.awaitClean()
	})
}

// The program continues while the work still runs, and the work does not count.
func TestEarlyEnds(t *testing.T) {
	errStop := errors.New("stop")
	withPrograms(t, func(p *program) {
		for _, c := range []struct {
			name string
			end  func(context.CancelCauseFunc)
			want error
		}{
			{"the guard is killed", func(context.CancelCauseFunc) { p.must(syscall.Kill(p.guards()[0], 9)) }, ErrThawed},
			{"the guard is stopped", func(context.CancelCauseFunc) { p.must(syscall.Kill(p.guards()[0], 15)) }, ErrThawed},
			{"an operator thaws", func(context.CancelCauseFunc) { p.must(thaw(p.cgroup)) }, ErrThawed},
			{"the context ends", func(cancel context.CancelCauseFunc) { cancel(errStop) }, errStop},
		} {
			ctx, cancel := context.WithCancelCause(p.Context())
			_, err := p.WhileFrozen(ctx, p.cgroup, func(context.Context) error {
				c.end(cancel)
				p.awaitWrite()
				return nil
			})
			cancel(nil)
			if !errors.Is(err, c.want) {
				p.Errorf("%s: got %v, want %v", c.name, err, c.want)
			}
			p.awaitClean()
		}
	})
}

// A group that another program has frozen stays frozen, also if a lease of an earlier boot has its path.
func TestFreezeOfAnotherProgramStays(t *testing.T) {
	withPrograms(t, func(p *program) {
		p.must(p.freezer.freeze(p.Context()))
		if _, err := p.WhileFrozen(p.Context(), p.cgroup, nil); err == nil {
			p.Error("a frozen group is accepted")
		}
		file, old, err := createLease(p.Dir, p.cgroup)
		p.must(err)
		old.Boot = strings.Repeat("0", len(old.Boot))
		p.must(errors.Join(old.renew(file), file.Close(), ThawAll(p.Dir)))
		if leases, _ := os.ReadDir(p.Dir); !p.freezer.isFrozen() || len(leases) > 0 {
			p.Errorf("frozen: %t; leases: %v", p.freezer.isFrozen(), leases)
		}
	})
}

func TestCheck(t *testing.T) {
	withPrograms(t, func(p *program) {
		empty := filepath.Join(p.cgroup, "empty")
		p.must(os.Mkdir(empty, 0o700))
		defer func() { p.must(os.Remove(empty)) }()
		for dir, want := range map[string]string{
			p.Dir: "not a control group", empty: "no processes", empty + "/missing": "no such file",
		} {
			if err := Check(dir); err == nil || !strings.Contains(err.Error(), want) {
				p.Errorf("%s: got %v, want %q", dir, err, want)
			}
		}
		// A process that would freeze itself could not thaw.
		self, err := os.Executable()
		p.must(err)
		out, err := exec.Command("bash", "-c", `echo $$ > "$3/cgroup.procs" && exec -a freeze "$1" "$2" "$3"`,
			"-", self, p.Dir, p.cgroup).Output()
		if err != nil || !strings.Contains(string(out), "contains instard itself") {
			p.Errorf("a freeze of the own group: %s, %v", out, err)
		}
	})
}
