package sandbox

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

var small = Limits{Memory: 128 << 20, CPU: 1000}

func TestMain(m *testing.M) {
	Main()
	switch {
	case len(os.Args) == 4 && os.Args[1] == "dial":
		_, err := net.Dial(os.Args[2], os.Args[3])
		fmt.Println("dialled:", err)
	case len(os.Args) == 3 && os.Args[1] == "own":
		s, err := Create(os.Args[2], small)
		if err == nil {
			err = s.Run(context.Background(), Command{Args: shell("echo " + s.Dir + "; sleep 600"), Stdout: os.Stdout})
		}
		fmt.Println(err)
	case len(os.Args) == 3 && os.Args[1] == "conceal":
		concealIn(os.Args[2])
	default:
		m.Run()
	}
}

func shell(script string) []string { return []string{"/bin/sh", "-ec", script} }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T) *Sandbox {
	t.Helper()
	need.Root(t)
	s, err := Create(t.TempDir(), small)
	must(t, err)
	t.Cleanup(func() {
		if err := s.Close(); err != nil || !isGone(s.Dir) {
			t.Errorf("the sandbox is left: %v", err)
		}
	})
	return s
}

func isGone(dir string) bool { return !exists(dir) && len(allGroups(dir)) == 0 }

func output(t *testing.T, s *Sandbox, c Command) string {
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	_ = s.Run(t.Context(), c) // the output has the error
	return out.String()
}

// onDisk returns a directory that a sandbox sees, which one in /dev/shm is not.
func onDisk(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "sandbox-test-") //nolint:usetesting // see above
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return dir
}

func TestReachesNoListener(t *testing.T) {
	own, err := os.Executable()
	must(t, err)
	for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(onDisk(t), "socket")} {
		listener, err := net.Listen(network, address)
		must(t, err)

		got := output(t, create(t), Command{Args: []string{own, "dial", network, listener.Addr().String()}})
		if !strings.Contains(got, "connection refused") {
			t.Errorf("%s: %s", network, got)
		}
		must(t, listener.Close())
	}
}

func TestChangesOnlyItsDirectory(t *testing.T) {
	s, seen, hidden := create(t), onDisk(t), onDisk(t)
	for _, dir := range []string{seen, hidden} {
		must(t, os.WriteFile(dir+"/file", []byte("original\n"), 0o600))
	}
	outside, err := Outside()
	must(t, err)

	got := output(t, s, Command{Hide: []string{hidden}, Args: shell(fmt.Sprintf(
		"echo changed >>%[1]s/file; cat %[1]s/file; ls %s; touch %s/own; %s cat %[1]s/file; ls /proc/self/fd",
		seen, hidden, s.Dir, strings.Join(outside, " ")))})
	if got != "original\nchanged\noriginal\n0\n1\n2\n3\n" {
		t.Errorf("the command prints:\n%s", got)
	}
	if got := get(seen, "file"); got != "original\n" || !exists(s.Dir+"/own") {
		t.Errorf("the file of the machine has %q, or that of the sandbox is missing", got)
	}
}

func TestLimitsMemory(t *testing.T) {
	s := create(t)
	got := output(t, s, Command{Args: shell("dd if=/dev/zero of=/dev/null bs=256M count=1; echo survived")})
	if strings.Contains(got, "survived") || !s.HasLackedMemory() {
		t.Errorf("it has used twice its memory:\n%s", got)
	}
}

func TestLimitsCPU(t *testing.T) {
	need.Root(t)
	s, err := Create(t.TempDir(), Limits{Memory: small.Memory, CPU: 50})
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx, Command{Args: shell("while :; do :; done")}) })
	defer running.Wait()
	defer stop()

	waittest.Until(t, "the kernel throttles the sandbox", func() bool {
		return slices.ContainsFunc(groupsOf(s.Dir), func(group string) bool {
			stat := get(group, "cpu.stat")
			return strings.Contains(stat, "nr_throttled ") && !strings.Contains(stat, "nr_throttled 0")
		})
	})
}

func TestNothingIsLeftAfterAKill(t *testing.T) {
	need.Root(t)
	owner := exec.CommandContext(t.Context(), os.Args[0], "own", t.TempDir())
	out, err := owner.StdoutPipe()
	must(t, err)
	must(t, owner.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	dir := strings.TrimSpace(line)
	if !exists(dir) {
		t.Fatal(line, err)
	}

	must(t, owner.Process.Kill())
	_ = owner.Wait() // it was killed
	waittest.Until(t, "the sandbox is gone", func() bool { return isGone(dir) })
}

func TestSweepRemovesOnlyAbandonedSandboxes(t *testing.T) {
	used := create(t)
	parent := filepath.Dir(used.Dir)
	must(t, os.Mkdir(parent+"/instar-sandbox-notes", 0o700))
	abandoned, err := makeDir(parent)
	must(t, err)
	must(t, createGroups(abandoned.Name(), small))
	must(t, abandoned.Close())

	must(t, Sweep(parent))
	if left, _ := os.ReadDir(parent); len(left) != 2 || !isGone(abandoned.Name()) {
		t.Errorf("left: %v", left)
	}
}

func TestLocalMounts(t *testing.T) {
	got := localMounts(`/dev/a / ext4 rw 0 0
/dev/b /usr xfs rw 0 0
/dev/c /opt/my\040disk ext4 rw 0 0
/dev/d /mnt ext4 rw 0 0
server:/export /mnt nfs4 rw 0 0
tmpfs /run/lock tmpfs rw 0 0
`, unseen)
	if want := []string{"/opt/my disk", "/usr"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
