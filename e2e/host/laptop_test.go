package host_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/lab"
)

// laptop is an operator's machine in the network of some servers. It has the client, instar.deb, and their ssh key.
type laptop struct {
	t       *testing.T
	network *lab.Lab
	dir     string
	env     []string
}

const sshConfig = `Host *
  IdentityFile %s
  BatchMode yes
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel error
`

func newLaptop(servers []*server) *laptop {
	s := servers[0]
	l := &laptop{t: s.t, network: s.network, dir: s.t.TempDir()}
	config := fmt.Sprintf(sshConfig, s.Key())
	for _, s := range servers {
		config += fmt.Sprintf("Host %s\n  HostName %s\n", s.Name(), s.Address())
	}
	l.write("ssh_config", config)
	for _, name := range []string{"ssh", "scp"} {
		program, err := exec.LookPath(name)
		failOn(l.t, err)
		l.write(name, fmt.Sprintf("#!/bin/sh\nexec %s -F %s/ssh_config \"$@\"\n", program, l.dir))
	}
	l.run(fmt.Sprintf(`ln -s %s instar.deb; cp %s web
		dpkg-deb --fsys-tarfile instar.deb | tar -x --strip-components 3 ./usr/bin/instar`, s.current, s.clerk))
	return l
}

func (l *laptop) write(name, content string) {
	l.t.Helper()
	failOn(l.t, os.WriteFile(filepath.Join(l.dir, name), []byte(content), 0o700))
}

func (l *laptop) command(script string) *exec.Cmd {
	args := l.network.WrapClient([]string{"sh", "-ec", script})
	cmd := exec.CommandContext(l.t.Context(), args[0], args[1:]...)
	cmd.Dir = l.dir
	path := l.dir + ":" + l.dir + "/.local/bin:" + os.Getenv("PATH")
	cmd.Env = []string{"HOME=" + l.dir, "TMPDIR=" + os.TempDir(), "PATH=" + path}
	cmd.Env = append(cmd.Env, l.env...)
	return cmd
}

// run runs a script that must succeed, and print some texts.
func (l *laptop) run(script string, texts ...string) string {
	l.t.Helper()
	return l.expect(true, script, texts)
}

// fails runs a script that must fail, and print some texts.
func (l *laptop) fails(script string, texts ...string) {
	l.t.Helper()
	l.expect(false, script, texts)
}

func (l *laptop) expect(succeeds bool, script string, texts []string) string {
	l.t.Helper()
	out, err := l.command(script).CombinedOutput()
	l.t.Logf("$ %s\n%s", script, out)
	if succeeds != (err == nil) {
		l.t.Fatalf("the error of the last command is %v", err)
	}
	for _, text := range texts {
		if !strings.Contains(string(out), text) {
			l.t.Errorf("the last command does not print %q", text)
		}
	}
	return string(out)
}

// bootBare boots machines without instar, and with a user ops who may use sudo.
func bootBare(servers ...*server) {
	var group errgroup.Group
	for _, s := range servers {
		group.Go(func() error { return s.Boot(s.patiently(), false) })
	}
	failOn(servers[0].t, group.Wait())
	for _, s := range servers {
		s.connect()
		// Docker would only need the processor.
		s.run(`systemctl disable --now docker.socket docker containerd; rm -f /run/docker.sock
			useradd -m -p '*' -s /bin/bash ops; cp -r /root/.ssh /home/ops/; echo 'echo welcome' >/home/ops/.bashrc
			chown -R ops /home/ops; echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops
			echo "127.0.1.1 $(uname -n)" >>/etc/hosts`)
	}
}

// newCluster returns three machines that vote.
func newCluster(t *testing.T) []*server {
	t.Helper()
	servers := newServers(t, host.Debian13, 3)
	bootBare(servers...)
	newLaptop(servers).run("instar cluster up -yes -package instar.deb root@n1 n2 n3")
	return servers
}
