package deploy

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func rehearseFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "rehearse", Usage: "change no service: apply to the newest backup in a sandbox, and roll back there",
	}
}

// rehearse takes the place of an apply whose plan was shown.
func (u commands) rehearse(c *cli.Context, api *client.Client, uploads *uploader, set core.Set, plan *core.Plan) error {
	if err := ui.RefusedPlan(plan); err != nil {
		return err
	}
	if !plan.Changes() {
		return u.Done(c, plan, "there is no change to rehearse")
	}

	var job core.BackupJobView
	write := connect.Write(c)
	err := uploads.request(c.Context, &set, true, func() (err error) {
		job, err = api.Rehearse(c.Context, write, set)
		return err
	})
	if err != nil {
		return err
	}
	if c.Bool("detach") {
		return u.Done(c, job, "the rehearsal has begun: instar backup drill -job %s", job.Name)
	}

	if !c.IsSet("timeout") { // the default is for a rollout, without a restore
		if err := c.Set("timeout", "24h"); err != nil {
			return err
		}
	}
	return follow.Drill(u.UI, c, api, job.Name)
}
