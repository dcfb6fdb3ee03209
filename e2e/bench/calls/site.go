package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/instarhq/instar/e2e/lib/images"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
)

// server is a program that runs twice on the first node: at port as a direct one, and at the next as an ordinary one.
// Each way and its peer call the same process.
type server struct {
	name      string
	port      int
	start     string // a script with $LISTEN and $INSTAR_PORT_MAIN
	benchmark func(clients int) string
	rate      *regexp.Regexp
}

var servers = []server{
	{
		"redis", 6400, "exec redis-server --protected-mode no --save '' --bind $LISTEN --port $INSTAR_PORT_MAIN",
		func(clients int) string {
			return fmt.Sprint("redis-benchmark --csv -t get -n ", *seconds*(8000+2000*clients))
		},
		regexp.MustCompile(`"GET","([\d.]+)"`),
	},
	{
		"postgres", 5400, "initdb -D data -U postgres -A trust --no-sync; echo host all all all trust >>data/pg_hba.conf; " +
			"exec postgres -D data -k '' -h $LISTEN -p $INSTAR_PORT_MAIN",
		func(int) string { return fmt.Sprint("pgbench -n -S -T ", *seconds) },
		regexp.MustCompile(`tps = ([\d.]+)`),
	},
}

const serviceFormat = `service %q {
  instances = "single"
  env       = { LISTEN = %s, PATH = "%s:/usr/bin" }
  compute "process" { command = ["sh", "-ec", %q] }
  constraint {
    attribute = "node.name"
    value     = "n1"
  }
  port "main" {
    number = %d
    direct = %t
  }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}
`

const caller = `service "caller" {
  instances = "every_node"
  names     = { for name in ["redis", "redis-direct", "postgres", "postgres-direct"] : name => name }
  compute "process" { command = ["sleep", "3600"] }
  rollout { bake = "0s" }
}
`

// The ports of HAProxy, relative to that of a server.
const frontOffset, tlsOffset = 2, 3

const haproxyDefaults = "global\n maxconn 200\ndefaults\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n"

// site is a cluster whose first node has the servers.
type site struct {
	*patroni.Site
	callers map[bool]int // the process ids of the instances on the same node (true), and on the other one
}

func (s *site) start(ctx context.Context) error {
	programs, err := filepath.Abs(*bin)
	if err != nil {
		return err
	}
	s.Site, err = patroni.Open(ctx, patroni.Options{Bin: programs})
	if err != nil {
		return err
	}
	if err := s.deploy(ctx); err != nil {
		return err
	}

	s.callers = map[bool]int{}
	for _, host := range []int{1, 2} {
		pids, err := s.Lab.ProcessesOf(ctx, host, "sleep")
		if len(pids) != 1 {
			return errors.Join(fmt.Errorf("n%d has %d callers", host, len(pids)), err)
		}
		s.callers[host == 1] = pids[0]
	}

	const fill = "pgbench -i -h postgres-direct -p 5400 && pgbench -i -h postgres -p 5401"
	if _, err := machine.Execute(ctx, s.asCaller(true, fill)...); err != nil {
		return err
	}
	return s.startHAProxy(ctx)
}

func (s *site) deploy(ctx context.Context) error {
	path, err := images.PostgresPrograms()
	if err != nil {
		return err
	}

	set := caller
	for _, v := range servers {
		set += fmt.Sprintf(serviceFormat, v.name+"-direct", "instance.node_address", path, v.start, v.port, true)
		set += fmt.Sprintf(serviceFormat, v.name, `"127.0.0.1"`, path, v.start, v.port+1, false)
	}
	if err := s.Write("calls.hcl", set); err != nil {
		return err
	}
	_, err = s.Shell(ctx, "sh modules/postgres/new-key.sh >key.pem; instar apply calls.hcl -yes")
	return err
}

// startHAProxy starts it on both nodes, with mutual TLS between them. It ends with its machine.
func (s *site) startHAProxy(ctx context.Context) error {
	tls := fmt.Sprintf("ssl crt %s ca-file %[1]s verify required", filepath.Join(s.Example, "key.pem"))
	configs := []string{haproxyDefaults, haproxyDefaults}
	for _, v := range servers {
		front := fmt.Sprintf("listen %s\n bind 127.0.0.1:%d\n", v.name, v.port+frontOffset)
		between := fmt.Sprintf("%s:%d %s", s.Lab.Address(1), v.port+tlsOffset, tls)
		configs[0] += fmt.Sprintf("%s bind %s\n server it 127.0.0.1:%d\n", front, between, v.port+1)
		configs[1] += fmt.Sprintf("%s server it %s\n", front, between)
	}

	for i, config := range configs {
		name := s.Machines[i].Name + ".cfg"
		if err := s.Write(name, config); err != nil {
			return err
		}
		command := s.Machines[i].Wrap("haproxy", "-D", "-f", filepath.Join(s.Example, name))
		if _, err := machine.Execute(ctx, command...); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) address(t trial, way int) (host string, port int) {
	switch way {
	case plainTCP:
		return s.Lab.Address(1), t.server.port
	case directPort:
		return t.server.name + "-direct", t.server.port
	case haproxy:
		return "127.0.0.1", t.server.port + frontOffset
	}
	return t.server.name, t.server.port + 1
}

// asCaller returns the command line that runs a script with the network and the names of an instance.
func (s *site) asCaller(isLocal bool, script string) []string {
	pid := strconv.Itoa(s.callers[isLocal])
	return []string{"nsenter", "--mount", "--net", "--target", pid, "env", "PGUSER=postgres", "sh", "-ec", script}
}

func (s *site) close() error {
	if s.Site == nil {
		return nil
	}
	return s.Close()
}
