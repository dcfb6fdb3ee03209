package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/secretkeys"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) recoveryCommand() *cli.Command {
	return &cli.Command{Name: "recovery", Usage: "after a restore: show, approve", Subcommands: []*cli.Command{
		{
			Name: "show", Usage: "compare the running instances with the restored state",
			Description: "Example:\n  instar recovery show", Action: connect.NoArgument(u.recoveryShow),
		},
		{
			Name: "approve", Usage: "let the restored cluster start and stop instances",
			Description: "Example:\n  instar recovery approve",
			Flags: append(follow.WaitFlags("the recovery has ended"),
				&cli.BoolFlag{
					Name: "missing", Usage: "approve although some targets have not reported; their instances are replaced on others",
				},
				&cli.BoolFlag{
					Name:  "destroy-unknown",
					Usage: "also stop instances that are not in the snapshot, after traffic has moved; also works after the approval",
				},
				ui.YesFlag(),
				ui.ReasonFlag(),
			),
			Action: connect.NoArgument(u.recoveryApprove),
		},
	}}
}

func (u commands) snapshotRestore(c *cli.Context) error {
	path, err := ui.OneArgument(c, "file")
	if err != nil {
		return err
	}
	if c.Bool("rebuild") && c.Bool("approve") {
		return ui.Usage("-rebuild and -approve exclude each other").
			WithHint("-rebuild approves without asking, -approve asks first")
	}
	if err := u.Confirm(c, "Replace the state of the cluster with "+path+"? This cannot be undone."); err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	snapshot := secretkeys.NewSnapshot(u.UI, c, path)
	receipt, keys, err := u.restoreState(c, api, snapshot)
	if err != nil {
		return err
	}
	if _, err := follow.UntilReady(u.UI, c, api, follow.InitTimeout); err != nil {
		// a node without a cluster starts its API only now
		return err
	}
	// Only now, because a node without a cluster reads no buckets for the client.
	if snapshot.InBucket() && !c.Bool("without-secrets") && len(keys) == 0 {
		keys, err = snapshot.KeysAfterRestore(api)
		if err != nil {
			return err
		}
	}
	if len(keys) > 0 {
		if err := secretkeys.Adopt(u.UI, c, api, keys); err != nil {
			return err
		}
	}
	if ui.ForPrograms(c) {
		return u.Show(c, receipt, nil)
	}
	u.SayDone("restored (record %d of %s)\n", receipt.Seq, receipt.Origin)
	if view, err := api.Recovery(c.Context); err == nil && !c.Bool("approve") {
		// after an error, recovery show has the same
		u.sayAgeOfState(c, api, &view)
		u.printLeftToDo(&view)
		u.sayNotRestored(c, api)
	}
	if c.Bool("rebuild") {
		u.Say("  the recovery is approved when every node has reported its instances: instar recovery show\n")
		return nil
	}
	if !c.Bool("approve") {
		u.Say("  running instances are unchanged. Next: instar recovery show, then instar recovery approve\n")
		u.Say("  %s\n", core.WrongRestoreHint)
		return nil
	}
	view, err := u.reports(c, api, c.Duration("timeout"))
	if err != nil {
		return err
	}
	return u.approve(c, api, &view, core.ApproveRequest{})
}

// restoreState restores a snapshot, and returns the keys of its secrets if it has read them. A running cluster refuses
// a snapshot whose keys it lacks, unless the client has them or the operator accepts the loss.
func (u commands) restoreState(
	c *cli.Context, api *client.Client, snapshot *secretkeys.Snapshot,
) (receipt core.Receipt, keys []core.SecretKey, err error) {
	inBucket, withSecrets, hasAllKeys := snapshot.InBucket(), !c.Bool("without-secrets"), false
	if !inBucket && withSecrets {
		keys, hasAllKeys, err = snapshot.Keys(api)
		if err != nil {
			return receipt, nil, err
		}
	}
	options := client.RestoreOptions{
		Rebuild: c.Bool("rebuild"), AcceptLostSecrets: hasAllKeys || c.Bool("accept-lost-secrets"),
		IfUnused: c.Bool("empty"),
	}
	receipt, err = u.restore(c, api, snapshot, options)
	refusal, _ := core.AsError(err)
	if !inBucket || !withSecrets || refusal == nil || !strings.HasPrefix(refusal.Object, string(core.KindSecret)+"/") {
		return receipt, keys, err
	}
	// the node is in a cluster, so it reads the bucket for the client
	keys, hasAllKeys, err = snapshot.Keys(api)
	if err != nil {
		return receipt, nil, err
	}
	if !hasAllKeys {
		return receipt, nil, refusal
	}
	options.AcceptLostSecrets = true
	receipt, err = u.restore(c, api, snapshot, options)
	return receipt, keys, err
}

func (u commands) restore(
	c *cli.Context, api *client.Client, snapshot *secretkeys.Snapshot, options client.RestoreOptions,
) (receipt core.Receipt, err error) {
	options.AcceptDamage = c.Bool("accept-damage")
	send := func(file io.Reader, from string) (err error) {
		defer u.Waiting("restoring " + snapshot.Path)()
		receipt, err = api.RestoreWith(c.Context, connect.Write(c), file, from, options)
		return err
	}
	if snapshot.InBucket() {
		err = send(nil, snapshot.Path)
		return receipt, err
	}
	err = snapshot.Read(func(file io.Reader) error { return send(file, "") })
	if snapshot.Encrypted && core.Retryable(err) { // a part that does not decrypt looks like a broken connection
		err = cmp.Or(snapshot.Read(func(file io.Reader) error {
			_, _, err := readSnapshot(file, audit.Trust{}, true)
			return err
		}), err)
	}
	return receipt, err
}

// reports waits until every target has reported its instances, or until timeout.
func (u commands) reports(c *cli.Context, api *client.Client, timeout time.Duration) (core.RecoveryView, error) {
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	done := u.Waiting("waiting for the reports of all nodes")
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

func (u commands) recoveryShow(c *cli.Context, api *client.Client) error {
	view, err := api.Recovery(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, view, func() error { return u.recovery(c, api, &view) })
}

// outcomes say what an approval does with the instances of a class.
var outcomes = map[core.Class]string{
	core.ClassAdopt: "kept", core.ClassExcess: "adopted; stopped if the service has too many",
	core.ClassMissing: "replaced", core.ClassDrifted: "replaced", core.ClassUnknown: "not changed, without traffic",
	core.ClassForeign: "not changed",
}

// printLeftToDo shows what an approval does not bring back.
func (u commands) printLeftToDo(v *core.RecoveryView) {
	for _, name := range v.LostSecrets {
		u.Say("%s secret %s is lost: its key is missing. Use instar secret recover SNAPSHOT, or set it again\n",
			u.Style.Bad("!"), name)
	}
	for _, name := range v.PausedSources {
		u.Say("%s source %s is paused, also after the approval. To apply its branch again: instar source resume %s\n",
			u.Style.Warn("!"), name, name)
	}
}

func (u commands) recovery(c *cli.Context, api *client.Client, v *core.RecoveryView) error {
	if v.Restored != nil {
		u.Say("restored from %s\n  from %s with %d records, root %s\n",
			v.Restored.Snapshot, v.Restored.Previous.Origin, v.Restored.Previous.Size, v.Restored.Previous.Root)
		u.Say("  later changes (after record %d) are lost\n", v.Restored.Previous.Size)
		u.sayAgeOfState(c, api, v)
	}
	if v.Tokens > 0 {
		u.Say("%s\n",
			u.Style.Warn(fmt.Sprintf("%d API tokens were restored, including those that were revoked after the snapshot",
				v.Tokens)))
		u.Say("  check instar token list, and revoke them again: instar token revoke NAME\n")
	}
	u.printLeftToDo(v)
	u.sayPausedTargets(c.Context, api)
	u.sayNotRestored(c, api)
	switch {
	case !v.Moved.IsZero():
		u.Say("approved by %s; all traffic moved at %s\n", v.By, v.Moved.Local().Format(time.DateTime))
	case !v.Approved.IsZero():
		u.Say("approved by %s at %s\n", v.By, v.Approved.Local().Format(time.DateTime))
	case v.Rebuild:
		u.Say("%s\n", u.Style.Warn("will be approved automatically when every target has reported its instances"))
	default:
		u.Say("%s\n", u.Style.Warn("waits for approval; until then instances are not changed (instar recovery approve)"))
		u.Say("  %s\n", core.WrongRestoreHint)
	}
	var stopped []string
	for i := range v.Findings {
		if v.Findings[i].Destroy {
			stopped = append(stopped, v.Findings[i].Instance)
		}
	}
	for _, class := range []core.Class{
		core.ClassAdopt, core.ClassExcess, core.ClassMissing, core.ClassDrifted, core.ClassUnknown, core.ClassForeign,
	} {
		n := v.Classes[class]
		if class == core.ClassUnknown && len(stopped) > 0 {
			u.Say("  %4d %-8s stopped first, because the service must run once: %s\n",
				len(stopped), class, strings.Join(stopped, ", "))
			n -= len(stopped)
		}
		if n > 0 {
			u.Say("  %4d %-8s %s\n", n, class, outcomes[class])
		}
	}
	for _, s := range v.Silent {
		u.Say("  %s has not reported yet: %s\n", u.Style.Warn("?"), s)
	}
	t := table.New("CLASS", "INSTANCE", "SERVICE", "NODE", "TARGET", "DETAIL")
	for i := range v.Findings {
		f := &v.Findings[i]
		t.Row(string(f.Class), f.Instance, f.Service, f.Node, f.Driver+"/"+f.Target, table.Clean(f.Detail))
	}
	return t.Write(u.Out, u.Style)
}

func (u commands) recoveryApprove(c *cli.Context, api *client.Client) error {
	view, err := api.Recovery(c.Context)
	if c.Bool("destroy-unknown") && (core.IsNotFound(err) || !view.Approved.IsZero()) {
		return u.destroyUnknown(c, api)
	}
	if err != nil {
		return err
	}
	return u.approve(c, api, &view, core.ApproveRequest{
		Missing: c.Bool("missing"), DestroyUnknown: c.Bool("destroy-unknown"),
	})
}

// destroyUnknown stops the unknown instances that an earlier approval has left running.
func (u commands) destroyUnknown(c *cli.Context, api *client.Client) error {
	items, err := unknownInstances(c.Context, api)
	if err != nil {
		return err
	}
	if len(items) == 0 {
		return ui.Failed("no recovery to approve, and no unknown instances")
	}
	if !ui.ForPrograms(c) {
		if err := u.PrintInstances(items); err != nil {
			return err
		}
	}
	if err := u.Confirm(c, "Stop "+english.Count(len(items), "unknown instance")+"?"); err != nil {
		return err
	}
	receipt, err := api.ApproveRecovery(c.Context, connect.Write(c), core.ApproveRequest{DestroyUnknown: true})
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: "the nodes will stop the unknown instances", Shows: "instar instance list", Left: unknownStopped(api),
		Done: "the unknown instances have stopped",
	}.Follow(u.UI, c, receipt)
}

// unknownStopped is done when no unknown instance runs.
func unknownStopped(api *client.Client) follow.Progress {
	return func(ctx context.Context) (string, error) {
		items, err := unknownInstances(ctx, api)
		if err != nil || len(items) == 0 {
			return "", err
		}
		return english.Count(len(items), "unknown instance") + " left", nil
	}
}

func unknownInstances(ctx context.Context, api *client.Client) ([]core.InstanceView, error) {
	items, err := connect.All(ctx, api.InstancesWithUnknown, client.List{})
	return slices.DeleteFunc(items, func(v core.InstanceView) bool { return !v.Unknown }), err
}

func (u commands) approve(c *cli.Context, api *client.Client, view *core.RecoveryView, how core.ApproveRequest) error {
	if !ui.ForPrograms(c) {
		if err := u.recovery(c, api, view); err != nil {
			return err
		}
	}
	if err := u.Confirm(c, "Approve?"); err != nil {
		return err
	}
	receipt, err := api.ApproveRecovery(c.Context, connect.Write(c), how)
	if err != nil {
		return err
	}
	ended := follow.Recovery(api)
	if how.DestroyUnknown {
		ended = follow.All(ended, unknownStopped(api))
	}
	if err := u.Done(c, receipt, "approved"); err != nil {
		return err
	}
	return follow.Work{Shows: "instar status", Left: ended, Done: "the recovery has ended"}.Finish(u.UI, c)
}
