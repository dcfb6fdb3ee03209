package volumedir_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// restoreVariable makes the test program a node whose restore is interrupted.
const restoreVariable = "INSTAR_TEST_RESTORE"

func TestMain(m *testing.M) {
	var node machine
	var number int
	var kills bool
	if _, err := fmt.Sscan(os.Getenv(restoreVariable), &node.root, &node.store, &node.plot, &number, &kills); err != nil {
		m.Run() // the program exits with its result
		return
	}

	err := beforeCall(number, func() {
		fmt.Print("interrupted")
		if kills {
			_ = unix.Kill(os.Getpid(), unix.SIGKILL) // it does not return
		}
		fillUp(filepath.Dir(node.root))
	})
	if err != nil {
		panic(err)
	}
	_ = node.restore(context.Background()) // the store has the result
}

// machine has a service with the volumes data and wal, and the source uploads.
type machine struct {
	root  string
	store string // a file on another disk with the next step, as the leader has it
	plot  string
}

// The plots of a restore.
const (
	fromBackup   = "backup"
	fromSnapshot = "snapshot"
	failsAtLast  = "failure" // the last rename fails, so all the others are undone
)

func (m *machine) dir() volumedir.Dir { return volumedir.Dir(m.root + "/volumes") }
func (m *machine) source() string     { return m.root + "/uploads" }

func (m *machine) change() volumedir.Switch {
	r := &core.VolumeRestore{Service: "db", Name: "r", Volumes: []string{"data", "wal"}, Snapshot: "s", Saved: "undo"}
	if m.plot != fromSnapshot {
		r.Fetched = "job-2"
	}
	return volumedir.Switch{Dir: m.dir(), Restore: r, Numbers: map[string]int{"data": 1, "wal": 1}}
}

// restore takes the steps that the leader requests, and continues after a crash.
func (m *machine) restore(ctx context.Context) error {
	for {
		step, err := os.ReadFile(m.store)
		if err != nil || string(step) == "restored" || string(step) == "failed" {
			return err
		}

		next, failure := "failed", error(nil)
		switch string(step) {
		case "source":
			_, failure = m.dir().ReplaceSource(ctx, "job-1", m.source())
			next = "prepare"
		case "prepare":
			_, failure = m.change().Prepare(ctx, false)
			next = "switch"
		case "switch":
			if m.plot == failsAtLast {
				_ = os.Rename(m.root+"/volumes/.fetched/job-2/wal", m.root+"/lost") // only the first attempt finds it
			}
			_, failure = m.change().Run()
			next = "restored"
		case "undo":
			if _, err := m.dir().UndoSource("job-1"); err != nil {
				return err
			}
		}

		if failure != nil {
			next = "undo"
		}
		if err := os.WriteFile(m.store, []byte(next), 0o600); err != nil {
			return err
		}
	}
}

// fillTrees writes the trees "old" and "new" for the three parts.
func fillTrees(t *testing.T, dir string, random *rand.Rand) {
	for _, age := range []string{"old", "new"} {
		for _, part := range []string{"data", "wal", "uploads"} {
			tree := filepath.Join(dir, age, part)
			must(t, os.MkdirAll(tree, 0o700))
			volumedirtest.ChangeAtRandom(tree, random, 10)
			must(t, os.WriteFile(filepath.Join(tree, age), []byte(part), 0o600))
			must(t, os.Chmod(tree, map[string]os.FileMode{"old": 0o751, "new": 0o770}[age]))
		}
	}
}

// newMachine has the old trees in use, and the new ones fetched and in a snapshot.
func newMachine(t *testing.T, disk, trees, plot string) *machine {
	m := &machine{root: disk + "/machine", store: trees + "/store", plot: plot}
	shell(t, disk, fmt.Sprintf(`rm -rf machine; mkdir machine; cd machine; t=%s; printf source >$t/store
		mkdir -p volumes/{db/data,db/wal,.snapshots/db/s,.fetched/job-2}; cp -a $t/old/uploads .
		for v in data wal; do
			cp -a $t/old/$v volumes/db/$v/1; cp -a $t/new/$v volumes/.snapshots/db/s; cp -a $t/new/$v volumes/.fetched/job-2
		done`, trees))

	must(t, m.dir().FetchSource(volumedir.SourceFetch{
		Transfer: "job-1", Source: m.source(), Directory: "uploads",
		Fill: func(dir string) error { return exec.Command("cp", "-a", trees+"/new/uploads", dir).Run() },
	}))
	return m
}

// ages says for some directories whether sha256sum finds the old or the new tree of their part, and its mode.
func ages(t *testing.T, trees string, dirs ...string) string {
	t.Helper()
	return strings.Join(strings.Fields(shell(t, trees, `
		sums() { (cd $1; find . -printf '%y %m %p %l\n'; find . -type f -exec sha256sum {} +) | sort; }
		for pair in `+strings.Join(dirs, " ")+`; do
			part=${pair%%=*} dir=${pair#*=}
			[ -d $dir ] || { echo missing; continue; }
			for age in old new; do [ -f $age.$part ] || sums $age/$part >$age.$part; done
			case "$(sums $dir)" in "$(<old.$part)") echo old;; "$(<new.$part)") echo new;; *) echo mixed;; esac
		done`)), " ")
}

func (m *machine) volumes() []string {
	return []string{"data=" + m.dir().Volume("db", "data", 1), "wal=" + m.dir().Volume("db", "wal", 1)}
}

// run restores in another process, which is interrupted before a system call. It reports whether there were that many.
func (m *machine) run(t *testing.T, number int, kills bool) (isReached bool) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), restoreVariable+"="+fmt.Sprintln(m.root, m.store, m.plot, number, kills))
	out, err := cmd.CombinedOutput()

	isReached = string(out) == "interrupted"
	if !isReached && err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return isReached
}

// beforeCall calls interrupt while this goroutine waits in a system call that changes a directory. number counts them.
func beforeCall(number int, interrupt func()) error {
	calls := []uint32{unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_MKDIRAT, unix.SYS_FCHOWNAT}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the call
	for _, call := range calls {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})

	runtime.LockOSThread() // the filter is for one thread
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}

	go func() {
		for {
			var call [10]uint64 // a seccomp_notif, which begins with its id
			_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV,
				uintptr(unsafe.Pointer(&call)))
			if errno != 0 { // a signal has come first, so the call is repeated
				continue
			}
			if number--; number == -1 {
				interrupt()
			}

			answer := struct {
				id, _    uint64
				_, flags uint32
			}{id: call[0], flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
		}
	}()
	return nil
}

// fillUp leaves no free block on a disk, also none for root.
func fillUp(disk string) {
	ballast, err := os.Create(disk + "/ballast")
	if err != nil {
		panic(err)
	}
	for end, size := int64(0), int64(1<<30); size >= 1024; {
		if unix.Fallocate(int(ballast.Fd()), 0, end, size) == nil {
			end += size
		} else {
			size /= 2
		}
	}
}

// A restore is killed, or its disk becomes full, before each system call that changes a directory.
func TestRestoreIsWholeAfterEachInterruption(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	for seed, system := range []string{"ext4", "btrfs"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			disk, trees := volumedirtest.MountNew(t, need.Program(t, "mkfs."+system), "rw"), t.TempDir()
			fillTrees(t, trees, rand.New(rand.NewPCG(uint64(seed), 0)))

			for _, plot := range []string{fromBackup, fromSnapshot, failsAtLast} {
				for _, kills := range []bool{true, false} {
					number := 0
					for interruptRestore(t, newMachine(t, disk, trees, plot), number, kills) {
						number++
					}
					t.Logf("%s, kills %t: %d steps", plot, kills, number)
					if number < 15 {
						t.Fatal("the filter misses steps")
					}
				}
			}
		})
	}
}

func interruptRestore(t *testing.T, m *machine, number int, kills bool) (isReached bool) {
	disk, trees := filepath.Dir(m.root), filepath.Dir(m.store)
	what := fmt.Sprintf("%s, kills %t, step %d", m.plot, kills, number)
	isReached = m.run(t, number, kills)

	// The leader may give the restore up now. A service starts unless a volume is missing.
	if got := ages(t, trees, m.volumes()...); !slices.Contains([]string{"old old", "new new"}, got) {
		if !strings.Contains(got, "missing") || strings.Contains(got, "mixed") {
			t.Fatalf("%s: after the interruption, the volumes are %s", what, got)
		}
	}

	shell(t, disk, "rm -f ballast; sync -f .")
	must(t, m.restore(t.Context()))
	aside := m.root + "/volumes.sources/job-1/replaced"
	must(t, errors.Join(m.change().Clear(t.Context()), m.dir().EndTransfer("job-1"), m.dir().EndTransfer("job-2")))
	must(t, m.dir().DeletePartial(func(string, string) bool { return false }))

	result, err := os.ReadFile(m.store)
	must(t, err)
	got := string(result) + ": " + ages(t, trees, slices.Concat(m.volumes(), []string{
		"uploads=" + m.source(), "uploads=" + aside,
		"data=" + m.dir().InSnapshot("db", "undo", "data"), "wal=" + m.dir().InSnapshot("db", "undo", "wal"),
	})...)

	const restored, failed = "restored: new new new old old old", "failed: old old old missing missing missing"
	allowed := []string{restored}
	if m.plot == failsAtLast {
		allowed = []string{failed}
	} else if isReached && !kills {
		allowed = append(allowed, failed)
	}
	if !slices.Contains(allowed, got) {
		t.Fatalf("%s: the parts, and what is set aside, are %q, want %q", what, got, allowed)
	}
	return isReached
}

// I15: another program may write to a source before its node can undo the restore.
func TestUndoKeepsWhatWasWrittenMeanwhile(t *testing.T) {
	t.Parallel()
	disk, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	trees := t.TempDir()
	fillTrees(t, trees, rand.New(rand.NewPCG(1, 0)))
	m := newMachine(t, disk, trees, fromBackup)
	use := &volumedir.Use{Service: "db", Volume: "uploads", Source: m.source()}
	_, _, err = m.dir().ReadUse(use)
	must(t, err)

	_, err = m.dir().ReplaceSource(t.Context(), "job-1", m.source())
	must(t, errors.Join(err, m.dir().WriteRestoredUse("job-1", use)))
	volumedirtest.Age(t)
	shell(t, m.source(), "echo later >new")

	changed, err := m.dir().UndoSource("job-1")
	must(t, errors.Join(err, m.dir().EndTransfer("job-1")))
	if got := ages(t, trees, "uploads="+m.source()); got != "old" || shell(t, changed, "cat new") != "later\n" {
		t.Errorf("the source is %s, and %q has the later write", got, changed)
	}
	if uses := m.dir().Uses(); len(uses) > 0 {
		t.Errorf("instances may use the source, as if it was restored: %v", uses)
	}
}
