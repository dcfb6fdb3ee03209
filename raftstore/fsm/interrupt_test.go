package fsm

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	ossignal "os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// childPath is set in a process that a test has started to run the same test. It has the path to work on.
const childPath = "INSTAR_FSM_TEST_PATH"

func child(t *testing.T, path string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childPath+"="+path)
	return cmd
}

func TestKillsDuringPackingAndCompaction(t *testing.T) {
	soak.Only(t)
	if path := os.Getenv(childPath); path != "" {
		m := openAt(t, path, Options{VerifyBytes: 1})
		fmt.Println("packing")
		pack(t, m)
		fmt.Println("compacting")
		_, err := m.Compact(t.Context())
		must(t, err)
		return
	}

	plain := open(t, shortWindow)
	grow(t, plain, 20*spanRecords, 700)
	var data bytes.Buffer
	must(t, plain.WriteTo(&data, nil))

	// The first two rounds are not killed: they measure the two phases, over which the later kills are spread.
	path, random := filepath.Join(t.TempDir(), "state.db"), rand.New(rand.NewPCG(1, 2))
	var took [2]time.Duration
	for round := range 14 {
		must(t, os.WriteFile(path, data.Bytes(), 0o600))
		cmd, phase := child(t, path), round%2
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		lines := bufio.NewScanner(out)
		for range phase + 1 {
			lines.Scan()
		}
		if began := time.Now(); round < 2 {
			lines.Scan()
			took[phase] = time.Since(began)
			must(t, cmd.Wait())
		} else {
			<-time.After(time.Duration(random.Int64N(int64(took[phase]) + 1)))
			_, _ = cmd.Process.Kill(), cmd.Wait() // it may have ended
		}

		m := openAt(t, path, Options{VerifyBytes: 1 << 40})
		left := pack(t, m)
		freed, err := m.Compact(t.Context())
		must(t, err)
		t.Logf("round %d: %d records were left to pack, and %d bytes to free", round, left, freed)
		wantSame(t, m, plain, 5000)
		shut(t, m)
		if files, _ := filepath.Glob(path + "*"); len(files) != 1 || fileSize(t, path) > int64(data.Len()/2) {
			t.Fatalf("round %d leaves %v, with %d bytes", round, files, fileSize(t, path))
		}
	}
}

func TestPackingOnAFullDisk(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	dir := os.Getenv(childPath)
	if dir == "" {
		cmd := child(t, t.TempDir())
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}

	resize := func(size string) { must(t, unix.Mount("", dir, "", unix.MS_REMOUNT, "size="+size)) }
	// The kernel reports this limit like a disk that has filled up after the check of its free space.
	limitWrites := func(size uint64) {
		must(t, unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}))
	}
	ossignal.Ignore(unix.SIGXFSZ)
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64m"))
	path := filepath.Join(dir, "state.db")
	m, plain := openAt(t, path, shortWindow), open(t, shortWindow)
	grow(t, m, 2200, loosePadding)
	grow(t, plain, 2200, loosePadding)

	if _, err := m.Pack(t.Context(), nil); core.CodeOf(err) != core.CodeUnavailable || m.Failure() != nil {
		t.Fatalf("packing without room: %v", err)
	}
	resize("256m")
	limitWrites(1 << 20)
	if _, err := m.Pack(t.Context(), nil); err == nil || m.Failure() == nil {
		t.Fatalf("packing with a failed write: %v", err)
	}
	limitWrites(unix.RLIM_INFINITY)
	shut(t, m)

	m = openAt(t, path, Options{})
	defer shut(t, m)
	if storedFormat(t, m) != Format || pack(t, m) != 2*spanRecords {
		t.Fatal("the failed packing has changed the file")
	}

	for _, fill := range []func(){func() { resize("64m") }, func() { limitWrites(512 << 10) }} {
		fill()
		_, err := m.Compact(t.Context())
		resize("256m")
		limitWrites(unix.RLIM_INFINITY)
		if files, _ := filepath.Glob(path + "*"); err == nil || len(files) != 1 {
			t.Fatalf("compaction on a full disk: %v, with %v", err, files)
		}
	}

	grow(t, m, 2300, 0)
	grow(t, plain, 2300, 0)
	if freed, err := m.Compact(t.Context()); err != nil || freed == 0 {
		t.Fatalf("compaction with room: %d, %v", freed, err)
	}
	wantSame(t, m, plain, 1000)
}
