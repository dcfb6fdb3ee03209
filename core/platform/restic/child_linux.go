package restic

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
)

// runAsChild runs a command that ends with this process. It starts watch in a goroutine when the command runs.
func runAsChild(cmd *exec.Cmd, watch func(pid int)) error {
	runtime.LockOSThread() // the signal is sent when the thread ends that has started the command
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}

	go watch(cmd.Process.Pid)
	return cmd.Wait()
}

// bytesMoved returns how much a child has read and written: files, pipes and sockets.
func bytesMoved(pid int) (int64, error) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return 0, errors.New("/proc belongs to another namespace")
	}
	counters, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/io")
	if err != nil {
		return 0, err
	}

	var read, written int64
	_, err = fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written)
	return read + written, err
}
