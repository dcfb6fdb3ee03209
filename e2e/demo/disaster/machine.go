package main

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
	"syscall"

	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// machine is a network namespace with its own Docker, and a cable to the switch of a lab.
type machine struct {
	name   string
	host   int // its number in the lab
	lab    *lab.Lab
	engine *dockertest.Engine
	isOff  bool
}

func (m *machine) create(ctx context.Context) (err error) {
	m.engine, err = dockertest.StartSparing(ctx)
	if err != nil {
		return err
	}

	cable := []string{"ip", "link", "set", "eth0", "netns", m.engine.Namespace()}
	if _, err := execute(ctx, m.lab.Enter(m.host, cable)...); err != nil {
		return err
	}
	return m.shell(ctx, `ip address add $address dev eth0; ip link set eth0 up
		ip link add nowhere up type bridge; ip route replace default dev nowhere`)
}

// wrap returns the command line that runs a command on the machine.
func (m *machine) wrap(command ...string) []string {
	return append([]string{"nsenter", "--net=" + m.engine.Namespace()}, command...)
}

// shell runs a script on the machine, with its address in $address.
func (m *machine) shell(ctx context.Context, script string) error {
	_, err := execute(ctx, m.wrap("env", "address="+m.lab.Address(m.host)+"/24", "sh", "-ec", script)...)
	return err
}

// powerOff kills all processes and containers. The cable goes first, so that no peer sees a connection end.
func (m *machine) powerOff(ctx context.Context) error {
	if m.isOff {
		return nil
	}
	if err := m.lab.Unplug(ctx, m.host, true); err != nil {
		return err
	}
	if err := m.engine.Kill(); err != nil {
		return err
	}

	err := await(ctx, "the end of "+m.name, func() error {
		pids, err := execute(ctx, "ip", "netns", "pids", filepath.Base(m.engine.Namespace()))
		if err != nil || pids == "" {
			return err
		}
		killTrees(pids)
		return errors.New("processes are left")
	})
	m.isOff = err == nil
	return err
}

// powerOn starts the machine with its old disk, but without the addresses and rules that its kernel had.
func (m *machine) powerOn(ctx context.Context) error {
	if err := m.shell(ctx, "nft flush ruleset; ip address flush dev eth0; ip address add $address dev eth0"); err != nil {
		return err
	}

	m.isOff = false
	if err := m.lab.Unplug(ctx, m.host, false); err != nil {
		return err
	}
	return m.engine.Run(ctx)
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

func execute(ctx context.Context, command ...string) (string, error) {
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, out)
	}
	return string(out), nil
}
