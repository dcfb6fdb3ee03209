// Package machine gives a host of a lab a power plug, and optionally its own Docker and its own disk.
package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Machine is a network namespace with a cable to the switch of a lab. Call Close at the end.
type Machine struct {
	Name   string
	Host   int                // its number in the lab
	Engine *dockertest.Engine // nil before StartDocker

	lab   *lab.Lab
	disk  string // where it is mounted; empty: it has none
	isOff atomic.Bool
}

// New returns the machine of a host. That of host 1 is called n1.
func New(l *lab.Lab, host int) *Machine {
	return &Machine{Name: fmt.Sprint("n", host), Host: host, lab: l}
}

// StartDocker starts an engine without a way out. Call it before anything else runs on the machine.
func (m *Machine) StartDocker(ctx context.Context) (err error) {
	m.Engine, err = dockertest.StartSparing(ctx)
	if err != nil {
		return err
	}

	if err := m.lab.Adopt(ctx, m.Host, m.Engine.Namespace()); err != nil {
		return err
	}
	return m.shell(ctx, "ip link add nowhere up type bridge; ip route replace default dev nowhere")
}

// Wrap returns the command line that runs a command on the machine.
func (m *Machine) Wrap(command ...string) []string { return m.lab.Enter(m.Host, command) }

// shell runs a script on the machine, with its address in $address.
func (m *Machine) shell(ctx context.Context, script string) error {
	_, err := Execute(ctx, m.Wrap("env", "address="+m.lab.Address(m.Host)+"/24", "sh", "-ec", script)...)
	return err
}

// IsOff reports whether the machine has no power.
func (m *Machine) IsOff() bool { return m.isOff.Load() }

// PowerOff kills all processes and containers. The cable goes first, so that no peer sees a connection end.
func (m *Machine) PowerOff(ctx context.Context) error {
	if m.isOff.Swap(true) {
		return nil
	}
	if err := m.lab.Unplug(ctx, m.Host, true); err != nil {
		return err
	}
	if err := m.killAll(ctx); err != nil {
		return err
	}

	if m.disk == "" {
		return nil
	}
	return m.dropUnsynced(ctx)
}

func (m *Machine) killAll(ctx context.Context) error {
	if m.Engine != nil {
		if err := m.Engine.Kill(); err != nil {
			return err
		}
	}

	return waittest.Poll(ctx, waittest.Limit, "the end of "+m.Name, func() error {
		pids, err := m.lab.Processes(ctx, m.Host)
		if err != nil || len(pids) == 0 {
			return err
		}

		for _, pid := range pids {
			killTrees(strconv.Itoa(pid))
		}
		return errors.New("processes are left")
	})
}

// PowerOn starts the machine with its old disk, but without the addresses and rules that its kernel had.
func (m *Machine) PowerOn(ctx context.Context) error {
	err := m.shell(ctx, `nft list tables | grep -vx 'table inet lab' | sed 's/^/delete /' | nft -f -
		ip address flush dev eth0; ip address add $address dev eth0`)
	if err != nil {
		return err
	}

	m.isOff.Store(false)
	if err := m.lab.Unplug(ctx, m.Host, false); err != nil || m.Engine == nil {
		return err
	}
	return m.Engine.Run(ctx)
}

// Close ends all that runs on the machine, and unmounts its disk.
func (m *Machine) Close() error {
	err := m.killAll(context.Background())
	if m.Engine != nil {
		err = errors.Join(err, m.Engine.Stop())
	}
	if m.disk != "" {
		err = errors.Join(err, syscall.Unmount(m.disk, syscall.MNT_DETACH))
	}
	return err
}

var containerFreezer = regexp.MustCompile(`(?m):freezer:(.*/docker/\w+)$`)

// killTrees kills a list of processes with their descendants. Any of them may have ended, so it ignores errors.
func killTrees(pids string) {
	for word := range strings.FieldsSeq(pids) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			continue
		}

		_ = syscall.Kill(pid, syscall.SIGSTOP) // it must not replace its children
		lists, _ := filepath.Glob("/proc/" + word + "/task/*/children")
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			killTrees(string(children))
		}

		// With cgroup v1, a container that is frozen for a copy ends only when it is thawed.
		groups, _ := os.ReadFile("/proc/" + word + "/cgroup")
		own, _ := os.ReadFile("/proc/self/cgroup")
		_ = syscall.Kill(pid, syscall.SIGKILL)
		if group := containerFreezer.FindSubmatch(groups); len(group) > 0 && !bytes.Contains(own, group[0]) {
			_ = os.WriteFile("/sys/fs/cgroup/freezer"+string(group[1])+"/freezer.state", []byte("THAWED"), 0o600)
		}
	}
}

// Execute runs a command. An error includes its output.
func Execute(ctx context.Context, command ...string) (string, error) {
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, out)
	}
	return string(out), nil
}
