package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/e2e/lib/patroni"
)

const ensembleEvent = "the same, with an ensemble"

// losePrimary cuts the power of the primary of the module postgres, on machines of its own. A lost order is an error.
func (d *day) losePrimary(ctx context.Context) (r result, err error) {
	s, err := patroni.Open(ctx, patroni.Options{Bin: d.bin})
	defer func() { err = errors.Join(err, s.Close()) }()
	if err != nil {
		return r, err
	}
	defer func() {
		err = errors.Join(err, os.WriteFile(filepath.Join(d.out, "ensemble.log"), []byte(s.Logs()), 0o644))
	}()

	fmt.Print("\n", patroni.Installation)
	if err := s.Deploy(ctx); err != nil {
		return r, err
	}
	roles, err := s.AwaitRoles(ctx)
	if err != nil {
		return r, err
	}
	m, err := s.MachineOf(ctx, roles.Primary)
	if err != nil {
		return r, err
	}

	const goesOn = "go on with 2 of 3 members"
	check, _ := s.Shell(ctx, "instar "+checkAll) // only its finding about the primary matters
	fmt.Print("\n$ instar ", checkAll, "\n", check)
	if !strings.Contains(check, "would lose "+roles.Primary+", and "+goesOn) {
		return r, errors.New("cluster check does not predict that the ensemble goes on")
	}

	d.title(m.Name + " loses its power; no operator acts")
	cost, err := s.Measure(ctx, m.PowerOff)
	return result{
		event: ensembleEvent, predicted: prediction{text: "check: it would " + goesOn, outage: failoverLimit},
		requests: cost.Writes, failures: cost.Failures, outage: cost.Outage(), onlyOrders: true,
	}, err
}
