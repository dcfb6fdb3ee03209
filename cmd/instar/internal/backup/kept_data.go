package backup

import (
	"cmp"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// sayNotRestored names the addresses and the volumes that a restore of the state has not brought back.
func (u commands) sayNotRestored(c *cli.Context, api *client.Client) {
	report := follow.NewDataReport(u.UI, c, api)
	addresses, _ := connect.All(c.Context, api.Addresses, client.List{}) // the status names them, too
	sayUnheld(report, addresses)

	volumes, err := connect.All(c.Context, api.Volumes, client.List{})
	if err != nil {
		report.Warn("where the data of the services is, is not known: %v", err)
	}

	for _, view := range volumes {
		v := &view.Volume
		data, _ := report.Read(v.Service)
		data = data.Of(v.Name)
		if len(data.Places) == 0 || v.Source != "" {
			continue
		}

		advice := cmp.Or(data.Advice(), "no snapshot or backup that this cluster lists has it")
		if own := data.Places[0]; own.Trouble != "" {
			report.Warn("volume %s is not restored, and %s. After `instar recovery approve`, if that node is lost and "+
				"removed: %s", v.ID(), own.Trouble, advice)
			continue
		}
		report.Warn("volume %s is not restored: it has what is on node %s now, which may be newer than the state. "+
			"After `instar recovery approve`, if its data is missing: %s", v.ID(), v.Node, advice)
	}
}

// sayDataAtReturn says where data from the time of a return is, because that restores no volume.
func (u commands) sayDataAtReturn(c *cli.Context, api *client.Client, r *core.Return) {
	report := follow.NewDataReport(u.UI, c, api)
	volumes, err := connect.All(c.Context, api.Volumes, client.List{})
	if err != nil {
		report.Warn("where data of that time is, is not known: %v", err)
	}

	for i := range r.Plan.Services {
		service := r.Plan.Services[i].Service
		if !slices.ContainsFunc(volumes, func(v core.VolumeView) bool { return v.Volume.Service == service }) {
			continue
		}

		data, _ := report.Read(service)
		saved := slices.DeleteFunc(data.Places, func(p core.DataPlace) bool {
			return p.Kind != core.DataSnapshot && p.Kind != core.DataBackup
		})
		if len(saved) > 0 {
			nearest := slices.MinFunc(saved, func(a, b core.DataPlace) int {
				return cmp.Compare(a.Taken.Sub(r.Time).Abs(), b.Taken.Sub(r.Time).Abs())
			})
			report.Note("of the snapshots and the last backup of %s, the nearest to %s is %s",
				service, follow.Moment(r.Time), nearest.Offer())
		}
	}
}

// sayAgeOfState says when the restored state was last changed, to a caller who may read the log.
func (u commands) sayAgeOfState(c *cli.Context, api *client.Client, v *core.RecoveryView) {
	if v.Restored == nil {
		return
	}
	if last, err := api.Record(c.Context, v.Restored.Previous.Size); err == nil {
		u.Say("  the last restored change is of %s\n", follow.Moment(last.Txn.Meta.When()))
	}
}
