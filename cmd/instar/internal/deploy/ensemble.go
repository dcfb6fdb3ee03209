package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// ensembleStatus is an ensemble with the problems that affect it.
type ensembleStatus struct {
	core.EnsembleView
	Risks []core.Risk `json:"risks,omitempty"`
}

func (u commands) ensembleShow(c *cli.Context, api *client.Client, name string) error {
	e, err := api.Ensemble(c.Context, name)
	if err != nil {
		return err
	}
	risks, err := problemsOf(c.Context, api, name)
	if err != nil {
		return err
	}
	if c.Bool("check") {
		return u.check(c, risks)
	}

	return u.Show(c, ensembleStatus{e, risks}, func() error {
		u.printEnsembles(e.Members)
		u.PrintRisksInFull(risks)
		u.printWaiting(e.Members)
		u.Say("\n")
		if err := u.memberTable(e.Members); err != nil {
			return err
		}

		for i := range e.Members {
			if r := e.Members[i].Rollout; r != nil && !r.Rollout.Phase.Over() {
				u.Say("\n")
				u.printRollout(r)
			}
		}
		return nil
	})
}

// printEnsembles prints a line for each ensemble among some services.
func (u commands) printEnsembles(services []core.ServiceView) {
	size, ready, primary := map[string]int{}, map[string]int{}, map[string]string{}
	for i := range services {
		m := services[i].Membership
		if m == nil {
			continue
		}

		size[m.Ensemble]++
		if m.Ready {
			ready[m.Ensemble]++
		}
		if m.Primary {
			primary[m.Ensemble] += fmt.Sprintf("   primary %s on %s", services[i].Service.Name, m.Node)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(size)) {
		u.Say("%s %s   %d of %d ready%s\n", u.Style.Bold("ensemble"), name, ready[name], size[name], primary[name])
	}
}

func (u commands) memberTable(members []core.ServiceView) error {
	t := table.New("MEMBER", "NODE", "REVISION", "STATE", "ROLLOUT")
	for i := range members {
		v, m := &members[i], members[i].Membership
		state := u.Style.Warn("not ready")
		if m.Ready {
			state = u.Style.Good("ready")
		}
		if m.Primary {
			state += ", primary"
		}

		roll := ""
		if v.Rollout != nil {
			roll = rolloutState(u.Style, &v.Rollout.Rollout)
		}
		t.Row(v.Service.Name, m.Node, table.Number(v.Service.Active), state, roll)
	}
	return t.Write(u.Out, u.Style)
}

// restoreEnsemble is volumeRestore for all members.
func (u commands) restoreEnsemble(c *cli.Context, api *client.Client, name, snapshot string, volumes []string) error {
	report, members := follow.NewDataReport(u.UI, c, api), connect.Services(c.Context, api, name)
	var saved []string
	for _, member := range members {
		if from, isSaved := snapshotPlace(c.Context, api, member, snapshot, volumes); isSaved {
			report.Plan(member, from)
			saved = append(saved, member)
		}
	}
	if len(saved) > len(members)/2 { // otherwise the daemon refuses it
		report.PlanMembers(name, members, saved)
	}
	if err := u.Confirm(c, fmt.Sprintf("Put the data of %s back to snapshot %s?", name, snapshot)); err != nil {
		return err
	}

	begun, err := api.RestoreVolumes(c.Context, connect.Write(c), name, snapshot, volumes)
	if err != nil {
		return err
	}
	restores, undo := make([]core.VolumeRestore, len(members)), ""
	for i, member := range members {
		restores[i] = core.VolumeRestore{Service: member, Name: begun.Name}
		if err := u.awaitRestore(c, api, &restores[i]); err != nil {
			return err
		}
		undo = cmp.Or(undo, restores[i].Saved)
	}
	if err := follow.Until(u.UI, c, follow.Restored(api, name)); err != nil {
		return err
	}

	return u.Show(c, restores, func() error {
		u.SayDone("the data of %s is that of snapshot %s\n", name, snapshot)
		if undo != "" {
			u.Say("  what it replaced is snapshot %s\n", undo)
		}
		for i := range restores {
			u.sayUsedUp(&restores[i])
		}
		return nil
	})
}
