package restic

import (
	"os/exec"
	"runtime"
	"syscall"
)

// runAsChild runs a command that ends with this process.
func runAsChild(cmd *exec.Cmd) error {
	runtime.LockOSThread() // the signal is sent when the thread ends that has started the command
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}
