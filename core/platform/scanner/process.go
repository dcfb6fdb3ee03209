package scanner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// process runs the program once. Its goroutine has a thread of its own, which ends with it, and whose low priority the
// program inherits.
func (s *Scanner) process(
	ctx context.Context, dir string, in func(io.Writer) error, out func(io.Reader) error, args []string,
) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		lowerPriority()
		done <- s.execute(ctx, dir, in, out, args)
	}()
	return <-done
}

func (s *Scanner) execute(
	ctx context.Context, dir string, in func(io.Writer) error, out func(io.Reader) error, args []string,
) error {
	cmd := exec.CommandContext(ctx, s.path, args...)
	cmd.Dir = dir
	cmd.Env = []string{
		"HOME=" + dir, "TMPDIR=" + dir, "PATH=/usr/bin:/bin",
		fmt.Sprintf("GOMEMLIMIT=%d", s.memory/4*3), // collects garbage before the limit is reached
	}
	cmd.WaitDelay = 5 * time.Second
	endWithParent(cmd)
	said := &words{}
	cmd.Stderr = said
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	var stdin io.WriteCloser
	if in != nil {
		stdin, err = cmd.StdinPipe()
		if err != nil {
			return err
		}
	}
	if err := cmd.Start(); err != nil {
		return core.Errorf(core.CodeUnavailable, "%s does not start: %w", Name, err)
	}
	limitMemory(cmd.Process.Pid, s.memory)

	written := make(chan error, 1)
	go func() {
		if stdin == nil {
			written <- nil
			return
		}
		written <- errors.Join(in(stdin), stdin.Close())
	}()
	read := out(stdout)
	if read != nil {
		_ = cmd.Process.Kill() // the rest of the output is not needed
	}
	_, _ = io.Copy(io.Discard, stdout)
	ended := cmd.Wait()
	wrote := <-written
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if ended != nil && (read == nil || core.CodeOf(read) == core.CodeInternal) {
		// an incomplete answer does not explain a failure
		return s.failure(ended, said, args[0])
	}
	if read != nil {
		return read
	}
	return wrote
}

// failure returns the reason why the program has failed.
func (s *Scanner) failure(ended error, said *words, command string) error {
	_, reason, crashed := bytes.Cut(said.first, []byte("fatal error: "))
	reason, _, _ = bytes.Cut(reason, []byte("\n"))
	// Go's collector does not check whether it gets the memory for its queue, and then fails with a signal.
	if bytes.Contains(reason, []byte("memory")) ||
		bytes.HasPrefix(said.first, []byte("SIGSEGV")) && bytes.Contains(said.first, []byte("runtime.(*spanQueue)")) {
		return core.Errorf(core.CodeTooLarge, "%s %s needs more than the %d MiB of memory that it may take here",
			Name, command, s.memory>>20)
	}
	if !crashed && (bytes.HasPrefix(said.first, []byte("SIG")) || bytes.HasPrefix(said.first, []byte("panic: "))) {
		reason, _, crashed = bytes.Cut(said.first, []byte("\n")) // the last line is only the end of a stack
	}
	if crashed {
		return core.Errorf(core.CodeInternal, "%s %s has crashed: %s", Name, command, reason)
	}
	if text := strings.TrimPrefix(said.sentence(), Name+": "); text != "" {
		return core.Errorf(core.CodeInvalid, "%s", text)
	}
	return core.Errorf(core.CodeInternal, "%s %s has failed: %w", Name, command, ended)
}
