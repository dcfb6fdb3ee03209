package ec2test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// pendingFor is how long a new machine is pending.
const pendingFor = 30 * time.Millisecond

// hostTools are the only programs of this host in the PATH of a machine.
var hostTools = strings.Fields(
	"sh cat cut head id getent ln rm mkdir chmod chown base64 sleep curl setpriv python3 stat uname seq")

// fakeTools replace the programs that would act on this host. A device is a file with the path of a directory.
var fakeTools = map[string]string{
	"poweroff":    `: >"$INSTAR_ROOT/poweroff"`,
	"systemd-run": `printf '%s\n' "$@" >"$INSTAR_ROOT/systemd-run"`,
	"hostname":    `echo "$MACHINE_ADDRESS "`,
	"blkid":       `[ -d "$(cat "$2")" ] || exit 2`,
	"mkfs.ext4":   `mkdir "$(cat "$2")"`,
	"mount":       `rm -d "$2" && ln -s "$(cat "$1")" "$2"`,
}

// live moves a machine through its states. ctx ends when it must shut down.
func (c *Cloud) live(ctx context.Context, m *Machine, userData []byte) {
	from := func(state string, change func()) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if m.State == state {
			change()
		}
	}
	g := guest{m.Root, m.Address}
	err := g.install()
	if err == nil && retry.Pause(ctx, pendingFor) == nil {
		from("pending", func() { m.State = "running" })
		err = g.boot(ctx, userData)
	}
	if err != nil {
		from("running", func() { m.Terminate("Server.InternalError: " + err.Error()) })
	}
	if _, err := os.Stat(g.path("poweroff")); err == nil {
		const reason = "Client.InstanceInitiatedShutdown"
		from("running", func() {
			m.State, m.Reason, m.Message = "stopped", reason, reason
			if m.Lifecycle == "spot" {
				m.Terminate(reason)
			}
		})
	}
	<-ctx.Done()
	from("shutting-down", func() {
		m.State, m.Address, m.Public, m.Groups, m.hasVolume = "terminated", "", "", nil, false
	})
}

// guest is the operating system of a machine.
type guest struct{ root, address string }

func (g guest) path(name string) string { return filepath.Join(g.root, name) }

func (g guest) install() error {
	err := errors.Join(os.MkdirAll(g.path("bin"), 0o755), os.MkdirAll(g.path("dev"), 0o755),
		os.WriteFile(g.path("dev/console"), []byte("[    0.000000] Linux version 6.1\nmachine login: "), 0o600))
	for _, name := range hostTools {
		err = errors.Join(err, os.Symlink("/usr/bin/"+name, g.path("bin/"+name)))
	}
	syscall.ForkLock.RLock() // a child that inherits an open script makes it "text file busy"
	defer syscall.ForkLock.RUnlock()
	for name, script := range fakeTools {
		err = errors.Join(err, os.WriteFile(g.path("bin/"+name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	return err
}

// boot does the work of cloud-init, and then that of systemd.
func (g guest) boot(ctx context.Context, userData []byte) error {
	unpacked, err := gzip.NewReader(bytes.NewReader(userData))
	if err != nil {
		return err
	}
	message, err := mail.ReadMessage(unpacked)
	if err != nil {
		return err
	}
	if err := g.runPart(ctx, textproto.MIMEHeader(message.Header), message.Body); err != nil {
		return err
	}
	arguments, _ := os.ReadFile(g.path("systemd-run")) // missing without a command
	properties, command, ok := strings.Cut(string(arguments), "\n--\n")
	if !ok {
		return nil
	}
	_, properties, _ = strings.Cut(properties, "TimeoutStopSec=")
	var milliseconds int
	if _, err := fmt.Sscanf(properties, "%dms", &milliseconds); err != nil {
		return err
	}
	return g.run(ctx, time.Duration(milliseconds)*time.Millisecond, strings.Split(strings.TrimSpace(command), "\n")...)
}

// runPart runs the scripts in a part of the user data.
func (g guest) runPart(ctx context.Context, header textproto.MIMEHeader, body io.Reader) error {
	_, parameters, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil {
		return err
	}
	for parts := multipart.NewReader(body, parameters["boundary"]); parameters["boundary"] != ""; {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = g.runPart(ctx, part.Header, part)
		}
		if err != nil {
			return err
		}
	}
	if header.Get("Content-Transfer-Encoding") == "base64" {
		body = base64.NewDecoder(base64.StdEncoding, body)
	}
	script, err := io.ReadAll(body)
	if err != nil || !bytes.HasPrefix(script, []byte("#!")) {
		return err
	}
	if err := os.WriteFile(g.path("user-script"), script, 0o600); err != nil {
		return err
	}
	return g.run(ctx, time.Millisecond, "/bin/sh", g.path("user-script"))
}

// run runs a program. When ctx ends, all its processes get SIGTERM, and SIGKILL after grace.
func (g guest) run(ctx context.Context, grace time.Duration, command ...string) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.SysProcAttr = g.root, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = []string{
		"PATH=" + g.path("bin"), "INSTAR_ROOT=" + g.root, "INSTAR_CONSOLE_DELAY=0", "MACHINE_ADDRESS=" + g.address,
	}
	cmd.Cancel, cmd.WaitDelay = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }, grace
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // usually no process is left
	return err
}
