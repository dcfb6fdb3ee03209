package seed

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/plugins/libvirt/rootfs"
	"github.com/instarhq/instar/sdk"
)

// This file has what a guest from a container image gets besides, so that its program runs as in a container.

// imageEnv returns the variables of an image that a shell can have, and the others as NAME=VALUE.
func imageEnv(p *rootfs.Process) (env map[string]string, others []string) {
	env = map[string]string{}
	if p == nil {
		return env, nil
	}

	for _, variable := range p.Env {
		switch name, value, hasValue := strings.Cut(variable, "="); {
		case !hasValue:
		case variableName.MatchString(name):
			env[name] = value
		default:
			others = append(others, variable)
		}
	}
	return env, others
}

// addProcess adds the commands of an image. A command of the service replaces its CMD.
func (s Seed) addProcess(p *rootfs.Process, command []string, hostname string) {
	setup, program := p.Commands(command)
	if len(setup) > 0 {
		s["setup"] = []byte(execScript(p, setup, hostname))
	}
	if len(program) == 0 {
		return
	}

	if p.StopSignal != 0 {
		s["signal"] = []byte(strconv.Itoa(p.StopSignal))
	}
	s["command"] = fmt.Appendf(nil, "/bin/chown %s /run/instar/stdout /run/instar/stderr\n%s",
		ownerOf(p), execScript(p, program, hostname))
}

// execScript returns the lines that execute a command with the user, the directory and the variables of an image.
func execScript(p *rootfs.Process, command []string, hostname string) string {
	env := []string{"/usr/bin/env"}
	if p.StopSignal != 0 {
		// A shell starts a job with SIGINT and SIGQUIT ignored.
		env = append(env, "--default-signal")
	}
	_, others := imageEnv(p)

	words := slices.Concat(env, []string{"--"}, others, becomeUser(p), command)
	return fmt.Sprintf(`/bin/mkdir -p %[1]s && cd %[1]s || exit 125
[ -n "${HOME+set}" ] || HOME=%s
[ -n "${HOSTNAME+set}" ] || HOSTNAME=%s
exec %s
`, quote(p.Dir), quote(p.Home), quote(hostname), quoteAll(words))
}

// becomeUser returns the prefix that runs a command as the user of an image.
func becomeUser(p *rootfs.Process) []string {
	groups := fmt.Sprint("--groups=+", p.GID)
	for _, group := range p.Groups {
		groups += fmt.Sprint(",+", group)
	}

	// Every system has chroot of coreutils, which here only changes the user. The PATH of the image may have anything.
	return []string{"/usr/sbin/chroot", "--skip-chdir", "--userspec=" + ownerOf(p), groups, "/"}
}

// ownerOf returns the user of a process for chown. The plus says that it is a number.
func ownerOf(p *rootfs.Process) string { return fmt.Sprintf("+%d:+%d", p.UID, p.GID) }

// volumeOwner returns the further arguments of mount_volume. The directory of an operator keeps its owner.
func volumeOwner(p *rootfs.Process, v sdk.Volume) string {
	switch {
	case p == nil, v.ReadOnly:
	case v.Own && p.UID != 0:
		return " " + ownerOf(p) + " all"
	case v.Managed:
		return " " + ownerOf(p) + " empty"
	}
	return ""
}

// GrowDisk makes a guest from a container image extend its file system to the size of its disk.
func (s Seed) GrowDisk() { s["prepare"] = append(s["prepare"], "/lib/systemd/systemd-growfs /\n"...) }
