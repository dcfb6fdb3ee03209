package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// health is how a node and the services have worked before its change.
type health struct {
	wasReady bool
	node     *core.Node
	served   follow.Served
	stranded []core.Risk
}

func (r *configurer) wasReady(name string) bool {
	return r.status == nil || checkReady(r.status, name) == nil
}

func (r *configurer) noteHealth(ctx context.Context, n *nodeChange) error {
	now := &health{node: &core.Node{}}
	if n.isRunning {
		node, err := r.describeNode(ctx, n.machine)
		if err != nil {
			return err
		}
		services, err := r.listServices(ctx, n.machine)
		if err != nil {
			return err
		}
		stranded, err := r.listStranded(ctx, n)
		if err != nil {
			return err
		}
		now = &health{wasReady: r.wasReady(n.Name), node: node, served: follow.ServedNow(services), stranded: stranded}
	}

	// A node that goes back needs its old targets. But a service may stay broken until the last node is back.
	if n.before != nil {
		now.node.Targets = n.before.node.Targets
	}
	n.before, n.started = now, now.node.Started
	return nil
}

// checkOthers returns an error while a member is missing that the plan has counted on.
func (r *configurer) checkOthers(ctx context.Context, n *nodeChange) error {
	if r.status == nil || !r.wasReady(n.Name) {
		return nil
	}
	status, err := ask[core.ClusterStatus](ctx, r.session, n.machine, "cluster", "status")
	if err != nil {
		return err
	}

	for _, member := range status.Members {
		name := member.Member.Name
		if member.Member.Pool != "" {
			continue // machines come and go
		}
		if err := checkReady(status, name); err != nil && name != n.Name && r.wasReady(name) {
			return err
		}
	}
	return nil
}

// awaitSteady waits until a node has worked for a time with the same processes. It gives up when that cannot happen
// before the deadline any more.
func (r *configurer) awaitSteady(ctx context.Context, n *nodeChange, hold time.Duration, deadline time.Time) error {
	var progress atomic.Value
	progress.Store("instard has started")
	defer r.Progress(func() string { return fmt.Sprintf("%s: %.70s", n.Name, progress.Load()) })()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	check := func(ctx context.Context) (string, error) { return r.checkNode(ctx, n) }
	return holdSteady(ctx, hold, check, func(text string) {
		progress.Store(table.Clean(r.mask.Scrub(text, slices.Concat(n.Current, n.wanted))))
	})
}

// holdSteady repeats a check until it has returned the same processes for a time. The context must have a deadline.
func holdSteady(
	ctx context.Context, hold time.Duration, check func(context.Context) (string, error), report func(string),
) error {
	deadline, _ := ctx.Deadline()
	failure := fmt.Errorf("it has not worked for %s within the -timeout", hold)
	steady, since := "", time.Now()
	for {
		began := time.Now()
		processes, err := check(ctx)
		if err == nil && steady != "" && processes != steady {
			err = errors.New("instard or a driver has restarted; see its journal, and instar driver list")
		}

		switch {
		case ctx.Err() != nil:
			return failure
		case err != nil && time.Until(deadline) < hold:
			return err
		case err != nil:
			steady, failure = "", err
			report(err.Error())
		default:
			if steady == "" {
				steady, since = processes, time.Now()
			}

			// A check is several commands over ssh, and a driver can crash after the first one has seen it healthy.
			// So only the time from the end of the first check to the beginning of the last one counts.
			worked := max(began.Sub(since), 0)
			if worked >= hold {
				return nil
			}
			report(fmt.Sprintf("has worked for %s of %s", worked.Round(time.Second), hold))
		}
		_ = retry.Pause(ctx, 2*time.Second) // the next round sees its end
	}
}

// processesScript prints something that changes with the process of one of the targets $2… in the data directory $1.
// The file of a process is deleted when it ends, and its folder stays. Without that folder, the script cannot tell: a
// flag of instard can name another data directory than its configuration.
const processesScript = `dir=$1/drivers/targets; shift
for t; do cksum "$dir/$t/process.json" || [ ! -d "$dir/$t" ] || echo "ended $t"; done`

// checkProcesses returns an error if the output of processesScript lacks a process. Otherwise a driver that keeps
// crashing would look the same each time that it is down.
func checkProcesses(output string) error {
	for line := range strings.Lines(output) {
		if target, ok := strings.CutPrefix(strings.TrimSpace(line), "ended "); ok {
			return fmt.Errorf("the driver of %s has ended; see instar driver list", target)
		}
	}
	return nil
}

// checkNode returns why a node does not work with its wanted settings, or else a text that identifies its processes. A
// driver that crashes now and then looks healthy in between.
func (r *configurer) checkNode(ctx context.Context, n *nodeChange) (processes string, _ error) {
	if err := r.checkMember(ctx, n); err != nil {
		return "", err
	}

	// The new daemon writes this record through the leader. A replica that has it also has all earlier ones.
	node, err := r.describeNode(ctx, n.machine)
	if err != nil {
		return "", err
	}
	if node.Started.Equal(n.started) {
		return "", errors.New("it has not caught up with the leader")
	}
	if err := cmp.Or(checkTargets(node, n.before.node), n.checkChangedTargets(node)); err != nil {
		return "", err
	}

	if len(n.wanted.Pins()) > 0 {
		drivers, err := r.listDrivers(ctx, n.machine)
		if err := cmp.Or(err, checkPins(n.Name, n.wanted, drivers)); err != nil {
			return "", err
		}
	}

	services, err := r.listServices(ctx, n.machine)
	if err := cmp.Or(err, n.before.served.Check(services)); err != nil {
		return "", err
	}

	if err := r.checkStillStartable(ctx, n); err != nil {
		return "", err
	}

	script := remote.Script{Title: "list the drivers", Text: processesScript, Args: []string{n.config.dataDir}}
	for _, t := range node.Targets {
		if t.Healthy && slices.Contains(n.wanted.Targets(), targetID(t)) {
			script.Args = append(script.Args, strings.ReplaceAll(targetID(t), "/", "_"))
		}
	}
	processes, err = r.shell.Run(ctx, n.destination, script)
	return node.Started.String() + processes, cmp.Or(err, checkProcesses(processes))
}

func targetID(t core.Target) string { return path.Join(string(t.Kind), t.Driver, t.Name) }

// checkMember asks another machine, if there is one: a node does not notice that the others cannot reach it.
func (r *configurer) checkMember(ctx context.Context, n *nodeChange) error {
	if r.status == nil {
		return nil
	}

	others := slices.DeleteFunc(machinesOf(r.nodes), func(m *machine) bool {
		return m == n.machine || !r.wasReady(m.name)
	})
	status, err := ask[core.ClusterStatus](ctx, r.session, cmp.Or(firstRunning(others), n.machine), "cluster", "status")
	if err != nil {
		return err
	}

	// The cluster refuses a wrong address, and may still reach the node at the old one.
	member := memberOf(status, n.Name)
	if member != nil && !slices.Contains([]string{"", member.Member.Address}, n.config.advertise) {
		return fmt.Errorf("the cluster does not reach it at %s", n.config.address)
	}
	return checkReady(status, n.Name)
}

// checkChangedTargets wants each target to be healthy whose block or driver is new.
func (n *nodeChange) checkChangedTargets(node *core.Node) error {
	for _, id := range n.wanted.Targets() {
		pin := "driver." + strings.ReplaceAll(path.Dir(id), "/", ".") + ".sha256"
		isChanged := slices.ContainsFunc(n.changes, func(c settings.Change) bool {
			return c.Setting().Target() == id || c.Setting().Path() == pin
		})
		if !isChanged || n.reverts {
			continue
		}

		at := slices.IndexFunc(node.Targets, func(t core.Target) bool { return targetID(t) == id })
		if at < 0 {
			return fmt.Errorf("the target %s has not started", id)
		}
		if t := node.Targets[at]; !t.Healthy || t.Reason != "" {
			return fmt.Errorf("the target %s does not work: %s", id, t.Reason)
		}
	}
	return nil
}
