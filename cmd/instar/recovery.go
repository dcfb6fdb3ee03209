package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) recoveryCommand() *cli.Command {
	return &cli.Command{Name: "recovery", Usage: "after a restore: show, approve", Subcommands: []*cli.Command{
		{
			Name: "show", Usage: "compare the running instances with the restored state", Description: "Example:\n  instar recovery show", Action: noArgument(u.recoveryShow),
		},
		{
			Name: "approve", Usage: "let the restored cluster start and stop instances", Description: "Example:\n  instar recovery approve",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "missing", Usage: "approve although some targets have not reported; their instances are replaced on others"},
				&cli.BoolFlag{Name: "destroy-unknown", Usage: "also stop instances that are not in the snapshot, after traffic has moved; also works after the approval"},
				yesFlag(),
				reasonFlag(),
			},
			Action: noArgument(u.recoveryApprove),
		},
	}}
}

func (u *ui) snapshotRestore(c *cli.Context) error {
	path, err := one(c, "file")
	if err != nil {
		return err
	}
	if c.Bool("rebuild") && c.Bool("approve") {
		return usage("-rebuild and -approve exclude each other").withHint("-rebuild approves without asking, -approve asks first")
	}
	if err := u.agreed(c, "Replace the state of the cluster with "+path+"?"); err != nil {
		return err
	}
	api, err := connect(c)
	if err != nil {
		return err
	}
	receipt, keys, err := u.restoreState(c, api, path)
	if err != nil {
		return err
	}
	if _, err := u.caughtUp(c, api, initTimeout); err != nil { // a node without a cluster starts its API only now
		return err
	}
	// Only now, because a node without a cluster reads no buckets for the client.
	if strings.Contains(path, "://") && !c.Bool("without-secrets") && len(keys) == 0 {
		if keys, err = u.readSecretKeysAfterRestore(c, api, path); err != nil {
			return err
		}
	}
	if len(keys) > 0 {
		if err := u.adopt(c, api, keys); err != nil {
			return err
		}
	}
	if machine(c) {
		return u.show(c, receipt, nil)
	}
	say(u.out, "%s restored (record %d of %s)\n", u.style.Good("✔"), receipt.Seq, receipt.Origin)
	if view, err := api.Recovery(c.Context); err == nil && !c.Bool("approve") { // after an error, recovery show has the same
		u.printLeftToDo(&view)
	}
	if c.Bool("rebuild") {
		say(u.out, "  the recovery is approved when every node has reported its instances: instar recovery show\n")
		return nil
	}
	if !c.Bool("approve") {
		say(u.out, "  running instances are unchanged. Next: instar recovery show, then instar recovery approve\n")
		return nil
	}
	view, err := u.reports(c, api, c.Duration("timeout"))
	if err != nil {
		return err
	}
	return u.approve(c, api, &view, core.ApproveRequest{})
}

// restoreState restores a snapshot, and returns the keys of its secrets if it has read them. A running cluster refuses a
// snapshot whose keys it lacks, unless the client has them or the operator accepts the loss.
func (u *ui) restoreState(c *cli.Context, api *client.Client, path string) (receipt core.Receipt, keys []core.SecretKey, err error) {
	inBucket, withSecrets, hasAllKeys := strings.Contains(path, "://"), !c.Bool("without-secrets"), false
	if !inBucket && withSecrets {
		keys, hasAllKeys, err = u.readSecretKeys(c, api, path)
		if err != nil {
			return receipt, nil, err
		}
	}
	receipt, err = u.restore(c, api, path, hasAllKeys || c.Bool("accept-lost-secrets"))
	refusal, _ := core.AsError(err)
	if !inBucket || !withSecrets || refusal == nil || !strings.HasPrefix(refusal.Object, string(core.KindSecret)+"/") {
		return receipt, keys, err
	}
	keys, hasAllKeys, err = u.readSecretKeys(c, api, path) // the node is in a cluster, so it reads the bucket for the client
	if err != nil {
		return receipt, nil, err
	}
	if !hasAllKeys {
		return receipt, nil, refusal
	}
	receipt, err = u.restore(c, api, path, true)
	return receipt, keys, err
}

func (u *ui) restore(c *cli.Context, api *client.Client, path string, mayLackKeys bool) (core.Receipt, error) {
	write := writeOptions(c)
	var file io.Reader
	from := path
	if !strings.Contains(path, "://") {
		f, err := os.Open(path)
		if err != nil {
			return core.Receipt{}, fmt.Errorf("restore: %w", err)
		}
		defer func() { _ = f.Close() }() // only read
		file, from = f, ""
	}
	done := u.waiting("restoring " + path)
	defer done()
	return api.RestoreWith(c.Context, write, file, from, client.RestoreOptions{Rebuild: c.Bool("rebuild"), AcceptLostSecrets: mayLackKeys})
}

// reports waits until every target has reported its instances, or until timeout.
func (u *ui) reports(c *cli.Context, api *client.Client, timeout time.Duration) (core.RecoveryView, error) {
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	done := u.waiting("waiting for the reports of all nodes")
	defer done()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		view, err := api.Recovery(ctx)
		if err == nil && len(view.Silent) == 0 && len(view.Findings) > 0 {
			return view, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if err := c.Err(); err != nil {
				return view, err
			}
			return api.Recovery(c.Context)
		}
	}
}

func (u *ui) recoveryShow(c *cli.Context, api *client.Client) error {
	view, err := api.Recovery(c.Context)
	if err != nil {
		return err
	}
	return u.show(c, view, func() error { return u.recovery(&view) })
}

// outcomes say what an approval does with the instances of a class.
var outcomes = map[core.Class]string{
	core.ClassAdopt: "kept", core.ClassExcess: "adopted; stopped if the service has too many",
	core.ClassMissing: "replaced", core.ClassDrifted: "replaced", core.ClassUnknown: "not changed, without traffic",
	core.ClassForeign: "not changed",
}

// printLeftToDo shows what an approval does not bring back.
func (u *ui) printLeftToDo(v *core.RecoveryView) {
	for _, name := range v.LostSecrets {
		say(u.out, "%s secret %s is lost: its key is missing. Use instar secret recover, or set it again\n", u.style.Bad("!"), name)
	}
	for _, name := range v.PausedSources {
		say(u.out, "%s source %s is paused, also after the approval. To apply its branch again: instar source resume %s\n",
			u.style.Warn("!"), name, name)
	}
}

func (u *ui) recovery(v *core.RecoveryView) error {
	if v.Restored != nil {
		say(u.out, "restored from %s\n  from %s with %d records, root %s\n", v.Restored.Snapshot, v.Restored.Previous.Origin, v.Restored.Previous.Size, v.Restored.Previous.Root)
		say(u.out, "  later changes (after record %d) are lost\n", v.Restored.Previous.Size)
	}
	if v.Tokens > 0 {
		say(u.out, "%s\n", u.style.Warn(fmt.Sprintf("%d API tokens were restored, including those that were revoked after the snapshot", v.Tokens)))
		say(u.out, "  check instar token list, and revoke them again: instar token revoke NAME\n")
	}
	u.printLeftToDo(v)
	switch {
	case !v.Moved.IsZero():
		say(u.out, "approved by %s; all traffic moved at %s\n", v.By, v.Moved.Local().Format(time.DateTime))
	case !v.Approved.IsZero():
		say(u.out, "approved by %s at %s\n", v.By, v.Approved.Local().Format(time.DateTime))
	case v.Rebuild:
		say(u.out, "%s\n", u.style.Warn("will be approved automatically when every target has reported its instances"))
	default:
		say(u.out, "%s\n", u.style.Warn("waits for approval; until then instances are not changed (instar recovery approve)"))
	}
	var stopped []string
	for i := range v.Findings {
		if v.Findings[i].Destroy {
			stopped = append(stopped, v.Findings[i].Instance)
		}
	}
	for _, class := range []core.Class{core.ClassAdopt, core.ClassExcess, core.ClassMissing, core.ClassDrifted, core.ClassUnknown, core.ClassForeign} {
		n := v.Classes[class]
		if class == core.ClassUnknown && len(stopped) > 0 {
			say(u.out, "  %4d %-8s stopped first, because the service must run once: %s\n", len(stopped), class, strings.Join(stopped, ", "))
			n -= len(stopped)
		}
		if n > 0 {
			say(u.out, "  %4d %-8s %s\n", n, class, outcomes[class])
		}
	}
	for _, s := range v.Silent {
		say(u.out, "  %s has not reported yet: %s\n", u.style.Warn("?"), s)
	}
	t := table.New("CLASS", "INSTANCE", "SERVICE", "NODE", "TARGET", "DETAIL")
	for i := range v.Findings {
		f := &v.Findings[i]
		t.Row(string(f.Class), f.Instance, f.Service, f.Node, f.Driver+"/"+f.Target, table.Clean(f.Detail))
	}
	return t.Write(u.out, u.style)
}

func (u *ui) recoveryApprove(c *cli.Context, api *client.Client) error {
	view, err := api.Recovery(c.Context)
	if c.Bool("destroy-unknown") && (core.IsNotFound(err) || !view.Approved.IsZero()) {
		return u.destroyUnknown(c, api)
	}
	if err != nil {
		return err
	}
	return u.approve(c, api, &view, core.ApproveRequest{Missing: c.Bool("missing"), DestroyUnknown: c.Bool("destroy-unknown")})
}

// destroyUnknown stops the unknown instances that an earlier approval has left running.
func (u *ui) destroyUnknown(c *cli.Context, api *client.Client) error {
	items, err := fetchAll(c.Context, api.InstancesWithUnknown, client.List{})
	if err != nil {
		return err
	}
	items = slices.DeleteFunc(items, func(v core.InstanceView) bool { return !v.Unknown })
	if len(items) == 0 {
		return &exitError{code: exitFailed, message: "no recovery to approve, and no unknown instances"}
	}
	if !machine(c) {
		if err := u.instanceTable(items); err != nil {
			return err
		}
	}
	if err := u.agreed(c, "Stop "+count(len(items), "unknown instance")+"?"); err != nil {
		return err
	}
	receipt, err := api.ApproveRecovery(c.Context, writeOptions(c), core.ApproveRequest{DestroyUnknown: true})
	if err != nil {
		return err
	}
	return u.done(c, receipt, "the nodes will stop the unknown instances; instar instance list shows them until then")
}

func (u *ui) approve(c *cli.Context, api *client.Client, view *core.RecoveryView, how core.ApproveRequest) error {
	if !machine(c) {
		if err := u.recovery(view); err != nil {
			return err
		}
	}
	if err := u.agreed(c, "Approve?"); err != nil {
		return err
	}
	receipt, err := api.ApproveRecovery(c.Context, writeOptions(c), how)
	if err != nil {
		return err
	}
	return u.done(c, receipt, "approved; instar status shows how missing instances are created")
}
