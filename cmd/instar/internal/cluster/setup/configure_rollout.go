package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/trial"
)

// changeAll changes one node after the other. After a failure, it takes the change back on all.
func (r *configurer) changeAll(ctx context.Context, pending []*nodeChange) error {
	for i, n := range pending {
		r.Say("%s: restart with the new settings (%d of %d)\n", n.Name, i+1, len(pending))
		err := r.changeNode(ctx, n, r.c.String("reason"), r.c.Duration("hold"))
		if err == nil {
			n.isConfirmed = true
			r.Say("%s: works, and keeps them\n", n.Name)
			continue
		}

		if ctx.Err() != nil {
			return withHint(ctx.Err(), "")
		}
		failure := ui.Failed("%s: %s", n.Name, r.mask.Scrub(err.Error(), slices.Concat(n.Current, n.wanted)))
		if n.reverts {
			return failure.WithHint("the earlier settings do not work any more; a newer driver may have converted its " +
				"state. Remove the cause; the same command then continues")
		}
		return failure.WithHint("%s", r.takeBack(ctx, pending[:i+1]))
	}
	return nil
}

// takeBack undoes this run on some nodes, of which the last one has failed. It returns how the nodes are left.
func (r *configurer) takeBack(ctx context.Context, nodes []*nodeChange) string {
	var problems error
	var left []*nodeChange
	for _, n := range slices.Backward(nodes) {
		if err := r.revert(ctx, n, "undone: the change has failed on "+nodes[len(nodes)-1].Name); err != nil {
			message := r.mask.Scrub(err.Error(), slices.Concat(n.Current, n.wanted))
			problems = errors.Join(problems, fmt.Errorf("%s is not as it was: %s", n.Name, message))
			left = append(left, n)
		}
	}

	if problems == nil {
		return "all nodes are as they were before this command"
	}

	var answering, silent []string
	for _, n := range left {
		now, err := r.readNode(ctx, n.machine)
		switch {
		case err == nil && now.Run == r.run:
			answering = append(answering, n.destination)
		case err != nil && n.isConfirmed:
			silent = append(silent, n.destination)
		}
	}
	return fmt.Sprintf("%v\n%s", problems, undoHint(answering, silent))
}

// undoHint says how to take a change back on the machines that keep it. It lists them: without a list, -undo needs all
// members, and on a machine without this change it would take an earlier one back.
func undoHint(answering, silent []string) string {
	const undo = "instar cluster configure -undo "
	hint := "a machine undoes an unconfirmed change by itself, also after a reboot"
	if len(answering) > 0 {
		hint += "\nto take the confirmed ones back: " + undo + strings.Join(answering, " ")
	}
	for _, destination := range silent {
		hint += "\nwhen " + destination + " answers again: " + undo + destination
	}
	return hint
}

// revert returns a node to its file from before this run, and waits until it works as well as then.
func (r *configurer) revert(ctx context.Context, n *nodeChange, reason string) error {
	if n.before == nil {
		return nil // it was not touched
	}

	// A confirmation may have arrived although its answer has not.
	now, err := r.readNode(ctx, n.machine)
	switch {
	case err != nil:
		return err
	case now.trials.Open != nil:
		return errors.New("its trial is still open")
	case now.trials.Last().Run != r.run:
		return r.awaitOldHealth(ctx, n)
	case !n.before.wasReady:
		return errors.New("it keeps the new settings, because it did not work with the old ones")
	case !bytes.Equal(now.text, n.wantedText):
		return errors.New("its file was edited meanwhile")
	}

	r.Say("%s: take the change back\n", n.Name)
	if err := now.wantPrevious(); err != nil {
		return err
	}
	now.before = n.before
	return r.changeNode(ctx, now, reason, 0)
}

func (r *configurer) awaitOldHealth(ctx context.Context, n *nodeChange) error {
	if !n.before.wasReady {
		return nil
	}

	old := &nodeChange{machine: n.machine, Node: n.Node, wanted: n.Current, reverts: true, before: n.before}
	return r.await(ctx, "its old settings to work", func(ctx context.Context) error {
		_, err := r.checkNode(ctx, old)
		return err
	})
}

// changeNode runs a trial on a node, and confirms or undoes it.
func (r *configurer) changeNode(ctx context.Context, n *nodeChange, reason string, hold time.Duration) error {
	if err := r.prepare(ctx, n); err != nil {
		return err
	}

	request := trial.Request{
		ID: rand.Text(), Change: trial.Change{Run: r.run, Before: n.text}, After: n.wantedText, Reverts: n.reverts,
		Timeout: r.c.Duration("timeout"), Reason: reason, KeepsReaders: !r.mask.AddsCredential(n.changes),
	}
	config := n.config
	failure := r.runTrial(ctx, n, request, hold)
	if failure == nil {
		n.isRunning = true
		return nil
	}

	r.Say("%s: undo the change\n", n.Name)
	n.config, n.started = config, time.Time{}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
	defer cancel()
	_, err := r.shell.Run(ctx, n.destination,
		tryScript("-undo", "-id", request.ID, "-reason", "the node has not passed its trial"))
	return errors.Join(failure, err)
}

// prepare checks that a node may restart now, and notes how it works.
func (r *configurer) prepare(ctx context.Context, n *nodeChange) error {
	err := r.await(ctx, "the other nodes", func(ctx context.Context) error { return r.checkOthers(ctx, n) })
	if err != nil {
		return err
	}

	// A rollout may have placed instances since the plan.
	if err := r.checkRemovedTargets(ctx, n); err != nil {
		return err
	}

	// The nodes before this one may have been the last others that could run a service.
	if !n.reverts {
		if err := r.checkStranded(ctx, n); err != nil {
			return err
		}
	}
	return r.noteHealth(ctx, n)
}

func (r *configurer) runTrial(ctx context.Context, n *nodeChange, request trial.Request, hold time.Duration) error {
	input, err := json.Marshal(request)
	if err != nil {
		return err
	}
	n.config, err = parseConfig(n.wantedText) // the socket may move
	if err != nil {
		return err
	}

	script, deadline := tryScript("-request"), time.Now().Add(request.Timeout)
	script.Input, n.unused = bytes.NewReader(input), nil
	if _, err := r.shell.Run(ctx, n.destination, script); err != nil {
		return err
	}

	if err := r.awaitSteady(ctx, n, hold, deadline); err != nil {
		return err
	}
	_, err = r.shell.Run(ctx, n.destination, tryScript("-confirm", "-id", request.ID))
	return err
}

func tryScript(args ...string) remote.Script {
	return remote.Script{Title: "instard try", Text: `instard try -config ` + configFile + ` "$@"`, Args: args}
}
