package guard

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// writeInAThread waits for its input to end, and then writes to a file in a thread that is not the main one.
const writeInAThread = `
import os, sys, threading
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
print(flush=True)
sys.stdin.read()
threading.Thread(target=os.write, args=(file, b"x")).start()
`

// A process that is dying of its stop signal takes no SIGKILL any more, and its main thread has ended.
func TestProcessThatWaitsForAFrozenDiskIsDying(t *testing.T) {
	need.Root(t)
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	need.Program(t, "mkfs.ext4")
	fsfreeze := need.Program(t, "fsfreeze")
	dir := volumedirtest.MountNew(t, "mkfs.ext4", "loop")
	program := exec.CommandContext(t.Context(), need.Program(t, "python3"), "-c", writeInAThread, dir+"/file")
	input, err := program.StdinPipe()
	must(err)
	output, err := program.StdoutPipe()
	must(err)
	must(program.Start())
	t.Cleanup(func() {
		_ = exec.CommandContext(context.Background(), fsfreeze, "--unfreeze", dir).Run() // it may not be frozen yet
		_ = program.Wait()                                                               // it was killed
	})

	_, err = output.Read(make([]byte, 1))
	must(err)
	must(exec.CommandContext(t.Context(), fsfreeze, "--freeze", dir).Run())
	must(input.Close())
	pid := strconv.Itoa(program.Process.Pid)
	waittest.Until(t, "the second thread waits for the disk", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%s/task/*/stat", pid))
		for _, file := range threads {
			stat, _ := os.ReadFile(file)
			if strings.Contains(string(stat), ") D ") && !strings.HasPrefix(string(stat), pid+" ") {
				return true
			}
		}
		return false
	})
	if isDying(pid) {
		t.Error("a process that would go on after the thaw counts as dying")
	}

	must(program.Process.Signal(syscall.SIGTERM))
	waittest.Until(t, "its main thread has ended", func() bool {
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		return strings.Contains(string(stat), ") Z ")
	})
	must(program.Process.Kill())
	if !isDying(pid) {
		t.Error("a process that never runs again does not count as dying")
	}
}
