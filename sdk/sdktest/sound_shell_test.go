package sdktest_test

import (
	"bufio"
	"os/exec"
	"syscall"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/contract"
)

// runScript really runs the script of an instance, until it has written its last line. Destroy ends its processes.
func (d *soundCompute) runScript(t *thing) error {
	cmd := exec.Command("/bin/sh", "-c", t.env["CONFORMANCE"])
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if d.is("passes its own environment on") {
		cmd.Env = append(cmd.Environ(), contract.DriverVariable+"=set")
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	t.end = func() {
		signal := syscall.SIGKILL
		if d.is("waits only for the first process") {
			signal = syscall.SIGTERM
		}
		_ = syscall.Kill(-cmd.Process.Pid, signal)
		_ = cmd.Wait() // it reports the signal
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.out = append(t.out, sdk.LogLine{Stream: "stdout", Text: lines.Text()})
		if lines.Text() == "end of script" {
			break
		}
	}
	return nil
}
