package cluster

import (
	"maps"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// settingsOutput is the last record of a node. It may be outdated unless State is ready.
type settingsOutput struct {
	core.NodeSettings
	State string `json:"state"`
}

func (u commands) nodeSettings(c *cli.Context, api *client.Client, name string) error {
	settings, err := api.NodeSettings(c.Context, name)
	if err != nil {
		return err
	}

	out := settingsOutput{settings, string(core.NodeReady)}
	v, err := api.NodeView(c.Context, name)
	switch {
	case core.IsNotFound(err):
		out.State = string(core.MemberRemoved)
	case err != nil:
		return err
	case v.Member != nil && v.Member.State != core.MemberActive:
		out.State = string(v.Member.State)
	case v.Status != nil:
		out.State = string(v.Status.State)
	}

	return u.Show(c, out, func() error {
		u.printSettings(&out)
		return nil
	})
}

func (u commands) printSettings(s *settingsOutput) {
	u.Say("settings of node %s   version %d   %s\n", u.Style.Bold(table.Clean(s.Node)), s.Number, follow.Moment(s.Time))
	if s.State != string(core.NodeReady) {
		u.Say("%s the node is %s; this is its last report\n", u.Style.Warn("!"), s.State)
	}
	if s.Edited {
		u.Say("%s its configuration was edited since; that takes effect at the next start\n", u.Style.Warn("!"))
	}

	if s.User != "" {
		u.Say("by       %s\n", table.Clean(s.User))
	}
	if s.Reason != "" {
		u.Say("reason   %s\n", table.Clean(s.Reason))
	}
	for _, change := range s.Changes {
		u.Say("changed  %s\n", table.Clean(change.String()))
	}

	u.Say("\n")
	for _, path := range slices.Sorted(maps.Keys(s.Values)) {
		u.Say("%s\n", table.Clean(path+" = "+s.Values[path]))
	}
}
