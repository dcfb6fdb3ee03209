package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
)

// Etc is a directory in the instance's directory. Its files replace those with the same name in /etc.
const Etc = "etc"

// HostsFile is the file in Etc that has the names of other services.
const HostsFile = "hosts"

// EtcFiles are the names of the files that Etc may have.
var EtcFiles = []string{"passwd", "group", HostsFile}

// showEtc mounts the files of Etc over those in /etc. The current directory must be the instance's. Only an error with
// HostsFile counts, because most programs work without a user name.
func showEtc() error {
	for _, name := range EtcFiles {
		file, err := os.OpenFile(filepath.Join(Etc, name), unix.O_PATH|unix.O_NOFOLLOW, 0)
		if errors.Is(err, os.ErrNotExist) {
			continue // the machine's file serves
		}
		if err == nil {
			err = mountFrom(file, filepath.Join("/etc", name), unix.MS_RDONLY)
			_ = file.Close() // nothing was written to it
		}
		if err != nil && name == HostsFile {
			return err
		}
	}
	return nil
}

// restoring keeps two callers from mounting the same file.
var restoring sync.Mutex

// RestoreEtcFile mounts a file of Etc again for a running workload with a View, if the workload sees the machine's
// file. The kernel removes the mount when that file is replaced, as useradd does. dir is the instance's directory.
func RestoreEtcFile(dir, name string, workload procfs.Identity) error {
	restoring.Lock()
	defer restoring.Unlock()
	own, target := filepath.Join(dir, Etc, name), filepath.Join("/etc", name)
	proc := fmt.Sprintf("/proc/%d", workload.PID)
	copied, err := os.Stat(own)
	if err != nil || !isSameFile(proc+"/root"+target, target) || isSameFile(proc+"/ns/mnt", "/proc/thread-self/ns/mnt") {
		return nil // the machine's file serves, or the mount is there
	}
	namespace, err := os.Open(proc + "/ns/mnt")
	if err == nil {
		defer func() { _ = namespace.Close() }() // only read
	}
	if same, unknown := workload.Same(); !same || errors.Is(err, os.ErrNotExist) {
		return unknown // it has ended
	}
	if err != nil {
		return err
	}
	// Only a detached mount can go to another namespace.
	detached, err := unix.OpenTree(unix.AT_FDCWD, own, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("open %s as a mount: %w", own, err)
	}
	defer func() { _ = unix.Close(detached) }()
	return inNamespace(namespace, func() error {
		if shown, err := os.Stat(target); err != nil || os.SameFile(shown, copied) {
			return err // from outside, a link in /etc leads to the machine's file in any case
		}
		err := unix.MoveMount(detached, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS)
		if err != nil {
			return fmt.Errorf("show %s: %w", target, err)
		}
		return remount(target, unix.MS_RDONLY)
	})
}

func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// inNamespace calls do on a thread that is in a mount namespace, and that ends afterwards.
func inNamespace(namespace *os.File, do func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the first thread never ends, and /proc/self shows its namespace
			defer runtime.UnlockOSThread()
			result <- inNamespace(namespace, do)
			return
		}
		err := unix.Unshare(unix.CLONE_FS)
		if err == nil {
			err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS)
		}
		if err != nil {
			result <- fmt.Errorf("enter the mount namespace: %w", err)
			return
		}
		result <- do()
	}()
	return <-result
}
