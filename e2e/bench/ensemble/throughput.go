package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
)

// goalThroughput is the least share of the transactions that instar must leave. The margin is small, so a run of only
// three rounds can fall below it.
const goalThroughput = 0.9

func judgeThroughput(with, without float64) error {
	if share := with / without; share < goalThroughput {
		return fmt.Errorf("%.2f of the transactions is below the goal of %.2f", share, goalThroughput)
	}
	return nil
}

// On both sites, pgbench calls the HAProxy on the machine of the primary.

// measureThroughput calls from a machine outside the cluster. With instar, it calls the route.
func measureThroughput(ctx context.Context, s *patroni.Site, _ patroni.Roles) (float64, error) {
	roles, err := s.AwaitRoles(ctx)
	if err != nil {
		return 0, err
	}
	m, err := s.MachineOf(ctx, roles.Primary)
	if err != nil {
		return 0, err
	}
	return countTransactions(ctx, s.Lab.WrapClient([]string{"pgbench", s.URL(m).String()}))
}

const application = `service "app" {
  instances = "every_node"
  names     = { db = "db" }
  compute "process" { command = ["tail", "-f", "/dev/null"] }
  rollout { bake = "0s" }
}`

// measureByName calls like an application on that machine. With instar, it has the names of a service.
func measureByName(ctx context.Context, s *patroni.Site, roles patroni.Roles) (float64, error) {
	m, err := s.MachineOf(ctx, roles.Primary)
	if err != nil {
		return 0, err
	}
	address := s.URL(m)
	if s.Cluster == nil {
		return countTransactions(ctx, m.Wrap("pgbench", address.String()))
	}

	if err := s.Write("../app.hcl", application); err != nil {
		return 0, err
	}
	if _, err := s.Shell(ctx, "instar apply ../app.hcl -yes"); err != nil {
		return 0, err
	}
	pids, err := s.Lab.ProcessesOf(ctx, m.Host, "tail")
	if len(pids) == 0 {
		return 0, errors.Join(fmt.Errorf("the application does not run on %s", m.Name), err)
	}

	address.Host = "db"
	return countTransactions(ctx, m.Wrap("nsenter", "-m", "-t", strconv.Itoa(pids[0]), "pgbench", address.String()))
}

var rate = regexp.MustCompile(`tps = ([\d.]+)`)

func countTransactions(ctx context.Context, pgbench []string) (float64, error) {
	pgbench = append(pgbench, "--builtin", "simple-update", "--client", "8", "--time", strconv.Itoa(*seconds))
	out, err := machine.Execute(ctx, pgbench...)
	if err != nil {
		return 0, err
	}

	match := rate.FindStringSubmatch(out)
	if match == nil {
		return 0, fmt.Errorf("pgbench has printed no rate: %s", out)
	}
	return strconv.ParseFloat(match[1], 64)
}
