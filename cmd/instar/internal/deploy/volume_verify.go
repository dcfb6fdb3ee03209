package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) volumeVerifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "compare the copies of a service's volumes with them, and repair the copies",
		ArgsUsage: "SERVICE",
		Description: "Both nodes read all files at full speed, while the service runs. A file that differs is set aside on " +
			"the node of the copy, and copied again. A file that keeps changing is not verified.\n\n" +
			"Example:\n  instar volume verify db\n\nExits with 1 if a copy has differed, or could not be compared.",
		Flags:  dataFlags(),
		Action: connect.OneArgument("service", u.volumeVerify),
	}
}

func (u commands) volumeVerify(c *cli.Context, api *client.Client, service string) error {
	if owner, _, isVolume := strings.Cut(service, "/"); isVolume {
		return ui.Usage("all volumes of a service are compared together").WithHint("instar volume verify %s", owner)
	}
	begun, err := api.VerifyVolumes(c.Context, connect.Write(c), service)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(c) {
		u.sayDiffered(begun.Differed)
	}

	var now core.VolumeVerification
	err = follow.Until(u.UI, c, func(ctx context.Context) (left string, err error) {
		now, err = api.VolumeVerification(ctx, service)
		return leftOfVerification(&now), err
	})
	if err != nil {
		return err
	}

	results := resultsOf(&begun, &now)
	err = u.Show(c, results, func() error {
		for i := range results {
			u.sayComparison(&results[i])
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(results, func(r core.VolumeComparison) bool { return !r.IsComplete() }):
		return ui.Failed("not all copies of %s are verified", service)
	case now.Differed != nil:
		return ui.Failed("the copy of %s on %s has differed, and was repaired from the volume", service, now.Differed.Node).
			WithHint("either side may have been damaged: check those files. To end the problem, repeat this command")
	}
	return nil
}

// leftOfVerification says which requested comparisons have not ended; empty: none.
func leftOfVerification(v *core.VolumeVerification) string {
	var left []string
	for _, c := range v.Copies {
		if !c.Requested.IsZero() {
			left = append(left, "comparing the copy on "+c.Node+progressText(&c))
		}
	}
	return strings.Join(left, "; ")
}

func progressText(c *core.VolumeReplicaView) string {
	switch p := c.Comparing; {
	case p != nil && p.Total > 0:
		return fmt.Sprintf(": %d%% of %s", 100*p.Compared/p.Total, table.Size(p.Total))
	case p == nil && c.Trouble != "":
		return ": " + table.Clean(c.Trouble)
	}
	return ""
}

// resultsOf returns a result for each copy that the service had at the request.
func resultsOf(begun, now *core.VolumeVerification) (results []core.VolumeComparison) {
	for _, asked := range begun.Copies {
		i := slices.IndexFunc(now.Copies, func(c core.VolumeReplicaView) bool { return c.Node == asked.Node })
		switch {
		case asked.Trouble != "":
			results = append(results, core.VolumeComparison{Node: asked.Node, Failure: asked.Trouble})
		case i < 0 || now.Copies[i].Comparison == nil:
			results = append(results, core.VolumeComparison{Node: asked.Node, Failure: "it was replaced meanwhile"})
		default:
			results = append(results, *now.Copies[i].Comparison)
		}
	}
	return results
}

func (u commands) sayComparison(r *core.VolumeComparison) {
	u.sayDiffered(r)
	switch {
	case r.Failure != "":
		u.Say("%s the copy on %s is not verified: %s\n", u.Style.Warn("!"), r.Node, table.Clean(r.Failure))
	case r.Differences == 0:
		u.SayDone("no difference on %s in %s (%s)\n", r.Node, english.Count(int(r.Files), "file"), table.Size(r.Bytes))
	}
	if r.Changing > 0 {
		u.Say("%s not verified on %s: %s that kept changing\n", u.Style.Warn("!"), r.Node, english.Count(r.Changing, "file"))
	}
}

// sayDiffered prints the differences of a comparison, which may be nil.
func (u commands) sayDiffered(r *core.VolumeComparison) {
	if r != nil && r.Differences > 0 {
		u.Say("%s the copy on %s differed %s: %s\n",
			u.Style.Warn("!"), r.Node, table.Ago(r.Ended), table.Clean(r.DifferenceText()))
	}
}

// sayMoveComparison prints what the comparison of a finished move has found, or that there was none.
func (u commands) sayMoveComparison(m *core.VolumeMove) {
	u.sayDiffered(m.Comparison)
	switch c := m.Comparison; {
	case c == nil:
		u.Say("%s not compared: a node has an older version of instard\n", u.Style.Warn("!"))
	case !c.IsComplete():
		u.Say("%s not compared: %s. Node %s sets the original aside: instar volume snapshot list %s\n",
			u.Style.Warn("!"), table.Clean(c.Failure), m.From, m.Service)
	}
}

// sayVerified prints when a copy was last verified.
func (u commands) sayVerified(c *core.VolumeReplicaView) {
	text := "never verified"
	if !c.Verified.IsZero() {
		text = "last verified " + table.Ago(c.Verified)
	}
	switch last := c.Comparison; {
	case last == nil:
	case last.Failure != "":
		text += "; a comparison failed " + table.Ago(last.Ended) + ": " + table.Clean(last.Failure)
	case last.Changing > 0:
		text += ", except " + english.Count(last.Changing, "file") + " that kept changing"
	}
	if c.Comparing != nil {
		text += "; a comparison runs" + progressText(c)
	}

	u.Say("  %s\n", text)
	if c.SetAside != "" {
		u.Say("  files that have differed are in %s, until you delete them\n", table.Clean(c.SetAside))
	}
}
