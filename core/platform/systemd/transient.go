package systemd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// ErrNoService means that this process is not a service of systemd that runs as root.
var ErrNoService = errors.New("instard is not a service of systemd that runs as root")

// isMainProcess reports whether systemd has started this process, as root.
func isMainProcess() bool {
	return os.Geteuid() == 0 && os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid())
}

// StartService starts a command as a transient service named NAME-RANDOM, and does not wait for its end. Unlike a
// child, it inherits nothing from instard's service: neither its limits nor NoNewPrivileges, which forbids the
// transitions of SELinux that rpm needs for its scriptlets.
func StartService(ctx context.Context, name, description string, command []string) error {
	if !isMainProcess() {
		return ErrNoService
	}
	args := []string{
		"--quiet", "--collect", "--unit=" + name + "-" + strings.ToLower(rand.Text()[:8]), "--description=" + description,
		"--property=Type=exec", // so that a program that cannot start is an error
		// Processes that the command leaves behind continue, such as one that reboots later.
		"--property=KillMode=process", "--property=OOMPolicy=continue",
		// Otherwise needrestart could restart the service in the middle of an upgrade.
		"--property=RefuseManualStop=yes",
		"--property=Before=instar-shutdown.service", "--property=TimeoutStopSec=30",
		"--", command[0],
	}
	for _, arg := range command[1:] {
		args = append(args, strings.ReplaceAll(arg, "$", "$$")) // systemd expands variables
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemd-run", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemd-run: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}
