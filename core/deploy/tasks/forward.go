package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// A forwarded port is a run without a command. The node to which its client is connected reports its start and its
// end, and lets connections pass only in between.

// OpenForward stores that the caller will connect to a port of a service, through the node via. port is its name or
// its number.
func (c *Commands) OpenForward(ctx context.Context, meta core.Meta, service, via, port string) (core.TaskRun, error) {
	name := runName(meta)
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "instar port-forward", core.LevelWhole); err != nil {
			return err
		}
		svc, exists := state.Services.Get(tx, service)
		if !exists || svc.Deleting {
			return state.ErrNoService(service)
		}

		rev, _ := state.Revisions.Get(tx, core.RevisionID(service, cmp.Or(svc.Active, svc.Revision)))
		forward, err := findPort(service, rev.Spec.Ports, port)
		if err != nil {
			return err
		}

		now := c.Now().UTC().Round(0)
		run := core.TaskRun{
			Format: core.Format, Service: service, Task: core.ForwardTask, Run: name, Revision: rev.Number,
			By: meta.Principal, Forward: forward, Timeout: core.Duration(maxSession), Created: now,
			State: core.TaskWaiting, Attempts: []core.TaskAttempt{{Node: via, Begun: now}},
		}
		state.TaskRuns.Put(tx, run.ID(), run)
		return nil
	})
	if err != nil {
		return core.TaskRun{}, err
	}
	return state.TaskRuns.Find(c.State.View(), core.TaskRunID(service, core.ForwardTask, name))
}

func findPort(service string, ports []core.Port, wanted string) (*core.Forward, error) {
	number, _ := strconv.Atoi(wanted) // 0 for a name
	var declared []string
	for _, p := range ports {
		hasNumber := number != 0 && slices.Contains([]int{p.Number, p.CalledAt}, number)
		if p.Name == wanted || hasNumber {
			return &core.Forward{Port: p.Name, Number: p.CalledNumber()}, nil
		}
		declared = append(declared, strings.TrimSuffix(fmt.Sprintf("%s (%d)", p.Name, p.CalledNumber()), " (0)"))
	}

	hint := `declare it, as in port "sql" { number = 5432 }`
	if len(declared) > 0 {
		hint = "it has " + english.And(declared) + "; for another one, " + hint
	}
	return nil, core.Errorf(core.CodeNotFound, "service %q declares no port %s", service, wanted).
		WithObject(core.KindService, service).WithHint("%s", hint)
}
