package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
)

// Commands are shell commands that act on the backend. `instar driver verify` gets them from its flags, which the
// errors name. sh runs each command with the environment of this process, and also
//
//	VERIFY_TARGET, VERIFY_NODE, VERIFY_CLUSTER, VERIFY_GENERATION   from the request that configured the driver
//	VERIFY_STATE_DIR   the target's state directory
//	VERIFY_CONFIG      the target's configuration, JSON
//	VERIFY_DELAY_MS    Slow: the delay of each answer in milliseconds; 0 removes it
//	VERIFY_INSTANCE   Written, Change: the instance's id
//	VERIFY_ADDRESS_NAME   Written: host:port of the port with this name, in upper case, - as _
//
// A command fails if its exit status is not 0. Its background processes continue after its end.
type Commands struct {
	Stop, Start string        // -backend-stop, -backend-start
	Slow        string        // -backend-slow
	Holds       string        // -holds: one line on standard output for each instance
	Written     string        // -written: prints what the instance has written to stdout, without the driver
	Change      string        // -change
	Foreign     string        // -foreign: prints what the backend has that is not the driver's
	Limit       time.Duration // of each command, which is killed after that; 0: a minute
}

// Backend returns a Backend that runs the commands. Functions without a command are nil.
func (c Commands) Backend() Backend {
	b := Backend{Limit: c.Limit}
	plain := func(flag, command string) func(context.Context, sdk.ConfigureRequest) error {
		if command == "" {
			return nil
		}
		return func(ctx context.Context, req sdk.ConfigureRequest) error {
			_, err := shell(ctx, flag, command, req)
			return err
		}
	}
	b.Stop, b.Start = plain("-backend-stop", c.Stop), plain("-backend-start", c.Start)
	if c.Slow != "" {
		b.Slow = func(ctx context.Context, req sdk.ConfigureRequest, delay time.Duration) error {
			_, err := shell(ctx, "-backend-slow", c.Slow, req, "VERIFY_DELAY_MS="+strconv.FormatInt(delay.Milliseconds(), 10))
			return err
		}
	}
	if c.Holds != "" {
		b.Holds = func(ctx context.Context, req sdk.ConfigureRequest) ([]string, error) {
			out, err := shell(ctx, "-holds", c.Holds, req)
			return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
		}
	}
	if c.Written != "" {
		b.Written = func(ctx context.Context, req sdk.ConfigureRequest, i sdk.Instance) (string, error) {
			facts := []string{"VERIFY_INSTANCE=" + i.ID}
			for port, address := range i.Addresses {
				facts = append(facts, "VERIFY_ADDRESS_"+strings.ToUpper(strings.ReplaceAll(port, "-", "_"))+"="+address)
			}
			return shell(ctx, "-written", c.Written, req, facts...)
		}
	}
	if c.Change != "" {
		b.Change = func(ctx context.Context, req sdk.ConfigureRequest, id string) error {
			_, err := shell(ctx, "-change", c.Change, req, "VERIFY_INSTANCE="+id)
			return err
		}
	}
	if c.Foreign != "" {
		b.Foreign = func(ctx context.Context, req sdk.ConfigureRequest) (string, error) {
			return shell(ctx, "-foreign", c.Foreign, req)
		}
	}
	return b
}

// shell runs a command for a target and returns its standard output. The output goes to files and not to pipes, because
// a background process of the command could keep a pipe open.
func shell(ctx context.Context, flag, command string, req sdk.ConfigureRequest, more ...string) (string, error) {
	stdout, err := scratch()
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	defer func() { _ = stdout.Close() }() // it has been read
	stderr, err := scratch()
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	defer func() { _ = stderr.Close() }()                // it has been read
	cmd := exec.CommandContext(ctx, "sh", "-c", command) //nolint:gosec // the command is an option of the caller
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.Env = append(append(os.Environ(), facts(req)...), more...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // to kill the command with its child processes
	cmd.Cancel = func() error {
		if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
			return err
		}
		return os.ErrProcessDone
	}
	began := time.Now()
	err = cmd.Run()
	out := written(stdout)
	if err == nil {
		return out, nil
	}
	took := time.Since(began).Round(time.Millisecond)
	var exit *exec.ExitError
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("it did not end within %s and was killed", took)
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.As(err, &exit):
		err = fmt.Errorf("%w after %s", err, took)
	}
	words := strings.TrimSpace(strings.ToValidUTF8(out+written(stderr), "\uFFFD"))
	if cut := len(words) - maxWords; cut > 0 {
		words = "…" + strings.ToValidUTF8(words[cut:], "")
	}
	return "", fmt.Errorf("%s %q: %w; it wrote: %s", flag, command, err, cmp.Or(words, "nothing"))
}

// facts are the variables that describe a target to a command.
func facts(req sdk.ConfigureRequest) []string {
	return []string{
		"VERIFY_TARGET=" + req.Target, "VERIFY_NODE=" + req.Node, "VERIFY_CLUSTER=" + req.Cluster,
		"VERIFY_GENERATION=" + strconv.FormatUint(req.Generation, 10), "VERIFY_STATE_DIR=" + req.StateDir,
		"VERIFY_CONFIG=" + cmp.Or(string(req.Config), "{}"),
	}
}

// scratch returns a temporary file that is already unlinked.
func scratch() (*os.File, error) {
	f, err := os.CreateTemp("", "instar-verify-output-")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// How many bytes of a command's output are read, and how many of its last bytes an error contains.
const (
	maxOutput = 1 << 20
	maxWords  = 4 << 10
)

// written returns the content of a file, even while a process still writes to it.
func written(f *os.File) string {
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxOutput))
	if err != nil {
		return fmt.Sprintf("(cannot read its output: %v)", err)
	}
	return string(data)
}
