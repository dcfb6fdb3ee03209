package host

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"strings"
	"time"
)

// connectionLost is the exit status of ssh for its own errors.
const connectionLost = 255

// Key is the file with the private key of root.
func (m *Machine) Key() string { return m.image.file("key") }

// SSH returns the command line that runs its further arguments on the machine as root, or a shell without them.
func (m *Machine) SSH(options ...string) []string {
	args := []string{"ssh", "-F", "none", "-i", m.Key(), "-S", m.file("ssh")}
	for _, option := range []string{
		"BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=error",
	} {
		args = append(args, "-o", option)
	}
	return m.lab.WrapClient(append(append(args, options...), "root@"+m.Address()))
}

// connect waits for the machine, and opens the connection that all commands share: a login takes a second.
func (m *Machine) connect(ctx context.Context) error {
	err := poll(ctx, func() (bool, error) {
		select {
		case <-m.off:
			return false, fmt.Errorf("the kernel has ended:\n%s", m.Console())
		default:
		}
		args := m.SSH("-MNf", "-o", "ConnectTimeout=5")
		return exec.CommandContext(ctx, args[0], args[1:]...).Run() == nil, nil
	})
	if err != nil {
		return fmt.Errorf("boot %s: %w", m.Name(), err)
	}
	return nil
}

func (m *Machine) disconnect(ctx context.Context) {
	_ = run(ctx, m.SSH("-O", "exit")...) // fails if the machine has closed the connection
}

// Run runs a shell script as root until its first failure. It returns the output and the errors without outer spaces.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	return m.pipe(ctx, script, nil)
}

// Write creates a file on the machine, and its folder.
func (m *Machine) Write(ctx context.Context, name, content string) error {
	_, err := m.pipe(ctx, fmt.Sprintf("mkdir -p %q; cat >%q", path.Dir(name), name), strings.NewReader(content))
	return err
}

// Copy copies a file to the machine, with its mode.
func (m *Machine) Copy(ctx context.Context, from, to string) error {
	file, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	info, err := file.Stat()
	if err != nil {
		return err
	}
	_, err = m.pipe(ctx, fmt.Sprintf("install -D -m %o /dev/stdin %q", info.Mode().Perm(), to), file)
	return err
}

func (m *Machine) pipe(ctx context.Context, script string, input io.Reader) (string, error) {
	args := append(m.SSH(), "set -e\n"+script)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.WaitDelay = input, time.Minute // the shared connection holds the pipes of a command that was killed
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %s: %w\n%s", m.Name(), script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// Forward returns a socket on this machine that leads to a socket of the machine, until it is switched off.
func (m *Machine) Forward(ctx context.Context, socket string) (string, error) {
	local := m.file(path.Base(socket))
	_ = os.Remove(local) // of an earlier boot
	return local, run(ctx, m.SSH("-O", "forward", "-L", local+":"+socket)...)
}
