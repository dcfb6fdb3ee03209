package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/seaweed"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const declaration = `service "db" {
  compute "process" {
    command = ["sh", "-c", <<-END
      test -s data/PG_VERSION || %[1]s/initdb -D data -U bench --auth=trust --no-sync
      exec %[1]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k '' --max_wal_size=80MB --autovacuum=off
      END
    ]
    stop_signal = "SIGINT"
  }
  port "db" {}
  health "tcp" {}
  volume "data" { path = "data" }
  route "db" {
    listen   = "127.0.0.1:%[2]d"
    protocol = "tcp"
  }
  task "rows" {
    when    = "drill"
    command = ["sh", "-c", <<-END
      until %[1]s/pg_isready -h 127.0.0.1 -p %[2]d -U bench; do sleep 0.1; done
      %[1]s/psql postgres://bench@127.0.0.1:%[2]d/postgres -c 'select id from noise limit 1'
      END
    ]
  }
  rollout { bake = "0s" }
}`

// rowsPerMiB is the number of rows in a MiB of the table: eight fill a page.
const rowsPerMiB = 1024

// site is one node with the database.
type site struct {
	dir        string
	postgres   string // the folder with its programs
	port, rows int
	node       *node.Node
}

// startSite always returns a site, which the caller must close.
func startSite(ctx context.Context, o options) (*site, error) {
	s := &site{rows: o.size * rowsPerMiB}
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		return s, errors.New("PostgreSQL is missing: install the package postgresql")
	}
	s.postgres = filepath.Dir(servers[0])
	repository, err := node.Repository()
	if err == nil {
		s.dir, err = os.MkdirTemp(o.dir, "instar-bench-")
	}
	if err == nil {
		s.port, err = node.FreePort()
	}
	if err != nil {
		return s, err
	}
	err = os.Chmod(s.dir, 0o711)
	for name, text := range map[string]string{
		"password": "open sesame", "store.env": seaweed.Credentials, "db.hcl": fmt.Sprintf(declaration, s.postgres, s.port),
		"instard.hcl": "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n",
	} {
		err = errors.Join(err, os.WriteFile(s.file(name), []byte(text), 0o600))
	}
	if err == nil {
		s.node, err = node.Start(ctx, node.Options{
			Bin: filepath.Join(repository, "build/bin"), DataDir: s.file("d"), Config: s.file("instard.hcl"),
		})
	}
	if err == nil {
		err = s.instar(ctx, "apply", "-yes", s.file("db.hcl"))
	}
	if err == nil {
		err = s.awaitAnswer(ctx, "create extension pgcrypto; create table noise (id int, data bytea)")
	}
	if err == nil {
		err = s.replaceRows(ctx, s.rows)
	}
	return s, err
}

func (s *site) close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if s.node != nil {
		err = s.node.Teardown(ctx)
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

func (s *site) file(name string) string { return filepath.Join(s.dir, name) }

func (s *site) access() []string {
	return []string{"-password-file", s.file("password"), "-env-file", s.file("store.env")}
}

func (s *site) instar(ctx context.Context, args ...string) error {
	if out, err := s.node.CLI(ctx, args...); err != nil {
		return fmt.Errorf("instar %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	var said strings.Builder
	command := exec.CommandContext(ctx, program, args...)
	command.Env, command.Stderr = append(os.Environ(), strings.Fields(seaweed.Credentials)...), &said
	out, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", command, err, &said)
	}
	return out, err
}

func (s *site) restic(ctx context.Context, repository string, args ...string) ([]byte, error) {
	return output(ctx, "restic", append(args, "-r", repository, "-p", s.file("password"), "--cache-dir", s.file("c"))...)
}

func (s *site) query(ctx context.Context, statements ...string) (string, error) {
	args := []string{"-At", "-v", "ON_ERROR_STOP=1", fmt.Sprintf("postgres://bench@127.0.0.1:%d/postgres", s.port)}
	for _, statement := range statements {
		args = append(args, "-c", statement)
	}
	out, err := output(ctx, filepath.Join(s.postgres, "psql"), args...)
	return string(out), err
}

func (s *site) awaitAnswer(ctx context.Context, statement string) error {
	for {
		_, err := s.query(ctx, statement)
		if err == nil || retry.Pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// replaceRows gives the first rows new bytes, and leaves the database idle.
func (s *site) replaceRows(ctx context.Context, count int) error {
	_, err := s.query(ctx, fmt.Sprint("delete from noise where id <= ", count),
		fmt.Sprintf("insert into noise select generate_series(1, %d), gen_random_bytes(984)", count), "vacuum noise",
		"checkpoint")
	return err
}

// loseAndRestore deletes the node, and returns the time until a new one answers. Then it compares the rows.
func (s *site) loseAndRestore(ctx context.Context, repository string) (time.Duration, error) {
	const sum = "select count(*), sum(hash_array(array[data])) from noise"
	before, err := s.query(ctx, sum)
	if err := errors.Join(err, s.node.Teardown(ctx), os.RemoveAll(s.node.DataDir())); err != nil {
		return 0, err
	}
	syscall.Sync()
	began := time.Now()
	err = s.node.Start(ctx)
	if err == nil {
		restore := []string{"backup", "restore", "-all", "-yes", "-repository", repository}
		err = s.instar(ctx, append(restore, s.access()...)...)
	}
	if err == nil {
		err = s.awaitAnswer(ctx, "select id from noise limit 1")
	}
	if err != nil {
		return 0, err
	}
	took := time.Since(began)
	if after, err := s.query(ctx, sum); after != before {
		return 0, errors.Join(fmt.Errorf("the restored rows are %q, and were %q", after, before), err)
	}
	return took, s.instar(ctx, "backup", "resume")
}
