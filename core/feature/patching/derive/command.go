package derive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core/platform/outbound"
)

const (
	// stopGrace is the time that the command has to clean up after SIGTERM.
	stopGrace = 30 * time.Second
	// keptOutput is how many bytes of each output are kept.
	keptOutput = 8 << 10
)

// run returns the last line that the command prints. If it fails, the last line of its standard error is the reason.
func (r *Runner) run(ctx context.Context, args []string, in *input) (string, error) {
	data, err := json.Marshal(in)
	if err != nil {
		return "", err
	}

	var out, complaints tail
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = r.Dir, bytes.NewReader(data), &out, &complaints
	cmd.SysProcAttr, cmd.WaitDelay = processAttributes(), stopGrace
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }

	// The daemon's own environment may have credentials.
	cmd.Env = append(outbound.Environment(), "PATH="+os.Getenv("PATH"), "HOME="+r.Dir)
	for name, value := range in.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}

	// The signal for the death of the parent comes when the starting thread ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("node %s: %w", r.Node, err)
	}
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // usually no process is left

	if err != nil {
		r.Logger.Warn("cannot derive an artifact", "parent", in.Parent.Source, "error", err, "output", complaints.text)
		if reason := complaints.lastLine(); reason != "" {
			return "", fmt.Errorf("%.400s (more is in the log of node %s)", reason, r.Node)
		}
		return "", fmt.Errorf("%s on node %s: %w", args[0], r.Node, err)
	}
	if out.lastLine() == "" {
		return "", errors.New("the command has printed no source")
	}
	return out.lastLine(), nil
}

// tail keeps the end of an output.
type tail struct{ text string }

// Write implements io.Writer.
func (t *tail) Write(data []byte) (int, error) {
	t.text += string(data)
	t.text = t.text[max(0, len(t.text)-keptOutput):]
	return len(data), nil
}

func (t *tail) lastLine() string {
	text := strings.TrimSpace(t.text)
	return strings.ToValidUTF8(text[strings.LastIndexByte(text, '\n')+1:], "")
}
