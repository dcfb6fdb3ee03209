package sdktest_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/contract"
)

// program is the real shell of an instance.
type program struct {
	cmd   *exec.Cmd
	ended chan struct{}
}

func (p *program) signal(s syscall.Signal) { _ = syscall.Kill(-p.cmd.Process.Pid, s) } // it may have ended

func (p *program) exit() *sdk.Exit {
	<-p.ended
	return &sdk.Exit{Code: p.cmd.ProcessState.ExitCode(), Message: p.cmd.ProcessState.String(), At: time.Now().UTC()}
}

// startProgram starts the script of an instance, and returns its output. A nil input is empty.
func (d *soundCompute) startProgram(t *thing, input io.Reader) (*program, *os.File, error) {
	output, to, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = to.Close() }() // the program has its own copy

	p := &program{cmd: exec.Command("/bin/sh", "-c", t.env["CONFORMANCE"]), ended: make(chan struct{})}
	p.cmd.Stdin, p.cmd.Stdout = input, to
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if d.is("passes its own environment on") {
		p.cmd.Env = append(p.cmd.Environ(), contract.DriverVariable+"=set")
	}
	if err := p.cmd.Start(); err != nil {
		return nil, nil, errors.Join(err, output.Close())
	}
	go func() {
		_ = p.cmd.Wait() // ProcessState has the result
		close(p.ended)
	}()
	return p, output, nil
}

// runScript really runs the script of an instance, until it has written its last line. Destroy ends its processes.
func (d *soundCompute) runScript(t *thing) error {
	p, output, err := d.startProgram(t, nil)
	if err != nil {
		return err
	}
	t.program = p
	t.end = func() {
		if !d.is("waits only for the first process") {
			p.signal(syscall.SIGKILL)
		}
		_ = p.cmd.Process.Kill() // it may have ended
		<-p.ended
		_ = output.Close()
	}

	lines := bufio.NewScanner(output)
	for lines.Scan() {
		t.out = append(t.out, sdk.LogLine{Stream: "stdout", Text: lines.Text()})
		if lines.Text() == "end of script" {
			go d.world.collect(t.name, lines)
			return nil
		}
	}
	t.exit = p.exit()
	if d.is("restarts a program that fails") && t.exit.Code != 0 && len(t.out) == 1 {
		t.end()
		return d.runScript(t)
	}
	return nil
}

// runAgain replaces the program of an existing instance, which otherwise stays as it is.
func (d *soundCompute) runAgain(t thing) error {
	t.end()
	t.out, t.exit = nil, nil
	err := d.runScript(&t)
	d.world.update(t.name, func(there *thing) { *there = t })
	return err
}

// collect adds the further lines of a program to its output.
func (w *world) collect(name string, lines *bufio.Scanner) {
	for lines.Scan() {
		w.update(name, func(t *thing) { t.out = append(t.out, sdk.LogLine{Stream: "stdout", Text: lines.Text()}) })
	}
}

// stopProgram tells a program to stop, and waits for its end or for the end of the grace period.
func (d *soundCompute) stopProgram(ctx context.Context, p *program, grace time.Duration) error {
	if !d.is("never sends the stop signal") {
		p.signal(syscall.SIGTERM)
	}
	if d.is("always waits for the whole grace period") {
		return pause(ctx, grace)
	}
	if d.is("has a longest grace period") {
		grace = min(grace, time.Second)
	}

	select {
	case <-p.ended:
	case <-time.After(grace):
	case <-ctx.Done():
		if d.is("kills when Destroy is cancelled") {
			p.signal(syscall.SIGKILL)
		}
	}
	return ctx.Err()
}

// attachPipes runs the script of an instance with pipes, whose caller sends no input.
func (d *soundCompute) attachPipes(ctx context.Context, t thing, stdout io.Writer) error {
	input, caller, err := os.Pipe()
	if err != nil {
		return err
	}
	p, output, err := d.startProgram(&t, input)
	if err != nil {
		return errors.Join(err, input.Close(), caller.Close())
	}

	// Over gRPC, a write succeeds although the caller's own has failed. Only the context then says that it has gone.
	defer context.AfterFunc(ctx, func() { _ = output.Close() })()
	_, err = io.Copy(stdout, output)
	if !d.is("ends the input when its caller has gone") {
		p.signal(syscall.SIGKILL)
	}
	_, _, _ = caller.Close(), input.Close(), output.Close() // nothing was written
	exit := p.exit()
	d.world.update(t.name, func(t *thing) { t.exit = exit })
	return err
}
