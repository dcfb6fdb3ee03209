package patroni

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/instarhq/instar/e2e/lib/machine"
)

// barePort is the port of HAProxy without instar, where PostgreSQL itself has 5432.
const barePort = "6432"

// bareCommand returns a script that runs on a machine without instar, with the names and variables of the example.
func (s *Site) bareCommand(ctx context.Context, m *machine.Machine, script string) *exec.Cmd {
	line := s.Wrap(m, "unshare", "--mount", "sh", "-ec", `mount --bind hosts /etc/hosts
		exec setpriv --reuid nobody --regid nogroup --clear-groups sh -ec "$0"`, script)
	command := exec.CommandContext(ctx, line[0], line[1:]...)
	command.Dir = filepath.Join(s.Dir, m.Name)
	command.Env = []string{
		"PATH=/usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin", "POSTGRES=17", "ETCD_API=3",
		"HOME=" + command.Dir, "LISTEN=0.0.0.0", fmt.Sprint("HOST=", m.Host), "INSTAR_PORT_EMPTY=2381",
		"INSTAR_PORT_CLIENT=2379", "INSTAR_PORT_PEER=2380", "INSTAR_PORT_SQL=5432", "INSTAR_PORT_API=8008",
		"APP_PASSWORD=" + s.Password, "PARAMETERS={}", "ARCHIVE=" + s.Inputs["archive"], "INSTAR_PORT_BACKUP=8432",
		"PGUSER=postgres", "PGSSLCERT=key.pem", "PGSSLKEY=key.pem", "PYTHONUNBUFFERED=1",
		fmt.Sprint("INSTAR_SERVICE=pg-", m.Host),
	}
	return command
}

// RunBare runs a script as the member of a machine without instar, and returns its output.
func (s *Site) RunBare(ctx context.Context, m *machine.Machine, script string) (string, error) {
	out, err := s.bareCommand(ctx, m, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func (s *Site) deployBare(ctx context.Context) error {
	hosts := "127.0.0.1 localhost\n"
	for _, m := range s.Machines[:Size] {
		hosts += fmt.Sprintf("%s etcd-%d pg-%[2]d\n", s.Lab.Address(m.Host), m.Host)
	}
	if err := s.Write("hosts", hosts); err != nil {
		return err
	}
	_, err := s.Shell(ctx, `umask 077; sh modules/postgres/new-key.sh >~/secrets/key.pem
		touch ~/secrets/archive.conf
		for disk in ../n[1-4]; do
			cp hosts modules/postgres/*.* ~/secrets/key.pem $disk; cat ~/secrets/archive.conf >>$disk/pgbackrest.conf
			mkdir $disk/data; chown -R nobody $disk; sync -f $disk
		done`)
	if err != nil {
		return err
	}

	for _, m := range s.Machines[:Size] {
		if err := s.startBare(m); err != nil {
			return err
		}
	}
	_, err = s.RunBare(ctx, s.powered(), "python3 account.py admit")
	return err
}

// startBare starts the programs of a machine. They run until it loses its power. Each has a session, as under
// systemd and instar, because the kernel divides the processors among sessions.
func (s *Site) startBare(m *machine.Machine) error {
	command := s.bareCommand(context.Background(), m, `
		INSTAR_SERVICE=etcd-$HOST setsid sh -e etcd.sh &
		setsid python3 start.py &
		INSTAR_PORT_SQL=`+barePort+` setsid haproxy -db -f haproxy.cfg &`)

	log, err := os.OpenFile(command.Dir+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the programs have their own copy

	command.Stdout, command.Stderr = log, log
	return command.Run()
}
