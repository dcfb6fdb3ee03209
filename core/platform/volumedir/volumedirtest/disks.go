package volumedirtest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Throttle slows the writes of a process, and of the others in its cgroup, to the loop device that has a directory.
// The function that it returns ends that, and so does the end of the test.
func Throttle(t testing.TB, pid int, dir string, bytesPerSecond int) (lift func()) {
	t.Helper()
	source, err := exec.CommandContext(t.Context(), "findmnt", "-nvo", "SOURCE", "-T", dir).Output()
	Must(t, err)
	name := filepath.Base(strings.TrimSpace(string(source)))
	if !strings.HasPrefix(name, "loop") {
		t.Fatalf("%s is on %s, which is not a loop device", dir, name)
	}
	device, err := os.ReadFile("/sys/class/block/" + name + "/dev")
	Must(t, err)

	file, limited, unlimited := findThrottle(t, pid), fmt.Sprint(bytesPerSecond), "0"
	if filepath.Base(file) == "io.max" {
		limited, unlimited = "wbps="+limited, "wbps=max"
	}
	set := func(limit string) error {
		return os.WriteFile(file, fmt.Appendf(nil, "%s %s", bytes.TrimSpace(device), limit), 0)
	}

	Must(t, set(limited))
	lift = sync.OnceFunc(func() { _ = set(unlimited) }) // the cgroup may be gone
	t.Cleanup(lift)
	return lift
}

// findThrottle returns the file of cgroup v1 or v2 that limits the writes of a process.
func findThrottle(t testing.TB, pid int) string {
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	Must(t, err)

	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if fields[1] == "blkio" {
			return filepath.Join("/sys/fs/cgroup/blkio", fields[2], "blkio.throttle.write_bps_device")
		}
		for group := fields[2]; fields[1] == "" && group != "/"; group = filepath.Dir(group) {
			if file := filepath.Join("/sys/fs/cgroup", group, "io.max"); unix.Access(file, unix.W_OK) == nil {
				return file
			}
		}
	}
	t.Fatalf("no cgroup of process %d has the controller blkio or io", pid)
	return ""
}

// LateWriteSize is the length of a LateWrite.
const LateWriteSize = 64 << 10

// LateWrite begins to overwrite the start of a file on a loop device as InnoDB does: asynchronously, with O_DIRECT.
// The write has set the times of the file, but reaches the disk only after a delay. finish waits for it, and syncs and
// closes the file.
//
// It needs cgroup v1, where one thread can have a limit of its own. So the delay holds up no other write.
func LateWrite(t testing.TB, path string, letter byte, delay time.Duration) (finish func()) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT, 0)
	Must(t, err)
	Must(t, f.Sync())
	data, err := unix.Mmap(-1, 0, LateWriteSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_SHARED)
	Must(t, err)
	copy(data, bytes.Repeat([]byte{letter}, len(data)))

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, thread := filepath.Dir(findThrottle(t, unix.Gettid())), []byte(strconv.Itoa(unix.Gettid()))
	group, err := os.MkdirTemp(home, "instar-test-") //nolint:usetesting // it is a cgroup
	Must(t, err)
	t.Cleanup(func() { _ = os.Remove(group) })
	Must(t, os.WriteFile(group+"/tasks", thread, 0))
	defer func() { Must(t, os.WriteFile(home+"/tasks", thread, 0)) }()
	lift := Throttle(t, unix.Gettid(), path, int(LateWriteSize/delay.Seconds()))

	await := submitWrite(t, f, data)
	finish = sync.OnceFunc(func() {
		lift()
		await()
		Must(t, errors.Join(f.Sync(), f.Close(), unix.Munmap(data)))
	})
	t.Cleanup(finish)
	return finish
}

// CanWriteLate reports whether this machine has what LateWrite needs.
func CanWriteLate() bool { return unix.Access("/sys/fs/cgroup/blkio/tasks", unix.W_OK) == nil }

// controlBlock is the iocb of linux/aio_abi.h.
type controlBlock struct {
	_            [2]uint64
	operation, _ uint16
	fd           uint32
	buffer       *byte
	length       int
	_            [3]uint64
}

func submitWrite(t testing.TB, f *os.File, data []byte) (await func()) {
	var queue uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&queue)), 0); errno != 0 {
		t.Fatalf("io_setup: %v", errno)
	}

	const write = 1
	block := &controlBlock{operation: write, fd: uint32(f.Fd()), buffer: &data[0], length: len(data)}
	if _, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, queue, 1, uintptr(unsafe.Pointer(&block))); errno != 0 {
		t.Fatalf("io_submit: %v", errno)
	}
	return func() { _, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, queue, 0, 0) } // it waits for the write
}

// Free returns the bytes and the inodes that applications can still use on the file system of a directory.
func Free(t T, dir string) (space, inodes int64) {
	var system unix.Statfs_t
	Must(t, unix.Statfs(dir, &system))
	return int64(system.Bavail) * system.Bsize, int64(system.Ffree)
}

// Shell runs a script of bash in a directory, and returns its output. The script must succeed.
func Shell(t T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%.200s: %v\n%s", script, err, out)
	}
	return string(out)
}

// Sums lists a tree with find and sha256sum, which share no code with instar.
func Sums(t T, dir string) string {
	t.Helper()
	return Shell(t, dir, `{ find . -mindepth 1 -printf '%y %m %p %l\n'; find . -type f -exec sha256sum {} +; } | sort`)
}

// LongPath has 4,070 bytes. The kernel takes it, but not below the directory of a volume.
var LongPath = strings.Repeat(strings.Repeat("d", 199)+"/", 20) + strings.Repeat("f", 70)
