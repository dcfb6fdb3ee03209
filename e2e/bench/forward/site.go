package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const declaration = `service "db" {
  compute "process" {
    command = [
      "sh", "-c", "%[1]s/initdb -D data -U bench --auth=trust --no-sync; exec %[1]s/postgres -D data -p %[2]d -k ''",
    ]
    stop_signal = "SIGINT"
  }
  port "sql" { number = %[2]d }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}`

const sshdConfig = `ListenAddress 127.0.0.1:%[2]d
HostKey %[1]s/key
AuthorizedKeysFile %[1]s/key.pub
PidFile none
StrictModes no
PasswordAuthentication no
`

// site is one node with the database, and the two ways to it.
type site struct {
	dir, postgres   string
	byInstar, bySSH int // local ports
	cluster         *node.Cluster
	programs        []*exec.Cmd
}

func (s *site) start(ctx context.Context) (err error) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		return errors.New("PostgreSQL is missing: install the package postgresql")
	}
	s.postgres = filepath.Dir(servers[0])
	s.dir, err = node.TempDir()
	if err != nil {
		return err
	}

	var api, database, sshd int
	for _, port := range []*int{&api, &database, &sshd, &s.byInstar, &s.bySSH} {
		*port, err = node.FreePort()
		if err != nil {
			return err
		}
	}
	for name, text := range map[string]string{
		"db.hcl": fmt.Sprintf(declaration, s.postgres, database), "query.sql": "select 1",
		"sshd_config": fmt.Sprintf(sshdConfig, s.dir, sshd),
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}

	if err := s.startInstar(ctx, api); err != nil {
		return err
	}
	if err := s.startSSH(ctx, sshd, database); err != nil {
		return err
	}
	return errors.Join(s.awaitAnswer(ctx, s.byInstar), s.awaitAnswer(ctx, s.bySSH))
}

func (s *site) startInstar(ctx context.Context, api int) error {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	s.cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: filepath.Join(repository, "build/bin"), Dir: s.dir, Voters: 1, API: api,
	})
	if err != nil {
		return err
	}

	n, address := s.cluster.Nodes[0], fmt.Sprint("https://127.0.0.1:", api)
	if out, err := n.CLI(ctx, "apply", "-yes", filepath.Join(s.dir, "db.hcl")); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	token, err := n.API.CreateToken(ctx, client.Write{}, client.NewToken{Name: "bench", Role: core.AccessAdmin})
	if err != nil {
		return err
	}
	authority, err := client.Inspect(ctx, address)
	if err != nil {
		return err
	}

	return s.background(ctx, "env", client.EnvAddress+"="+address, "INSTAR_TOKEN="+token.Text,
		"INSTAR_CA_DIGEST="+authority.Digest, n.Binary("instar"), "port-forward", "db", fmt.Sprint(s.byInstar, ":sql"))
}

func (s *site) startSSH(ctx context.Context, sshd, database int) error {
	if _, err := s.output(ctx, "sh", "-ec", `mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N "" -f key`); err != nil {
		return err
	}
	if err := s.background(ctx, "/usr/sbin/sshd", "-D", "-f", filepath.Join(s.dir, "sshd_config")); err != nil {
		return err
	}

	return s.background(ctx, "ssh", "-F", "none", "-N", "-q", "-i", "key", "-p", fmt.Sprint(sshd),
		"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "ConnectionAttempts=20",
		"-L", fmt.Sprintf("127.0.0.1:%d:127.0.0.1:%d", s.bySSH, database), "127.0.0.1")
}

func (s *site) awaitAnswer(ctx context.Context, port int) error {
	return waittest.Poll(ctx, time.Minute, "the database answers", func() error {
		_, err := s.output(ctx, s.postgres+"/psql", addressOf(port), "-c", "select 1")
		return err
	})
}

func (s *site) background(ctx context.Context, program string, args ...string) error {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir, command.Stderr = s.dir, os.Stderr
	if err := command.Start(); err != nil {
		return err
	}
	s.programs = append(s.programs, command)
	return nil
}

func (s *site) output(ctx context.Context, program string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = s.dir
	out, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return string(out), nil
}

func (s *site) close() (err error) {
	for _, command := range s.programs {
		_, _ = command.Process.Kill(), command.Wait() // it reports the kill
	}

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if s.cluster != nil {
		err = s.cluster.Teardown(ctx)
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
