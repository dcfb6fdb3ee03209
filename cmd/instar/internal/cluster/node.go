package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) nodeCommand() *cli.Command {
	return &cli.Command{Name: "node", Usage: "nodes: list, show, drain", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list nodes with their role, state and targets",
			Description: "Example:\n  instar node list", Action: connect.NoArgument(u.nodeList),
		},
		{
			Name: "show", Usage: "show a node with its targets and instances", ArgsUsage: "NODE",
			Description: "Example:\n  instar node show n2", Action: connect.OneArgument("node", u.nodeShow),
			Flags: []cli.Flag{&cli.BoolFlag{Name: "settings", Usage: "show its settings and drivers, and their last change"}},
		},
		u.nodeDrainCommand(),
	}}
}

func (u commands) nodeList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.NodeViews, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, outputsOf(items), func() error { return u.nodeTable(items) })
}

func (u commands) nodeTable(items []core.NodeView) error {
	t := table.New("NODE", "ROLE", "STATE", "INSTANCES", "VERSION", "ADDRESS", "KERNEL", "TARGETS")
	for i := range items {
		v := &items[i]
		t.Row(v.Name, u.nodeRole(v), u.nodeState(v), fmt.Sprint(v.Instances), nodeVersion(v), nodeAddress(v),
			u.kernel(v), u.targets(v))
	}
	return t.Write(u.Out, u.Style)
}

// kernel returns the running kernel, and whether the machine needs a restart.
func (u commands) kernel(v *core.NodeView) string {
	if v.Machine == nil {
		return "–"
	}
	text := table.Clean(v.Machine.Kernel)
	if len(v.Machine.Restart) > 0 {
		text += " " + u.Style.Warn("(needs a restart)")
	}
	return text
}

// printMachine shows the operating system of a node, and its last maintenance.
func (u commands) printMachine(m *core.Machine) {
	u.Say("%s   kernel %s\n", table.Clean(cmp.Or(m.System, "an unknown operating system")), table.Clean(m.Kernel))
	for _, why := range m.Restart {
		u.Say("%s the machine needs a restart: %s\n", u.Style.Warn("!"), table.Clean(why))
	}
	if m.Broken != "" {
		u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(m.Broken))
	}
	if run := m.Run; run != nil {
		u.Say("patch %s ran the maintenance command %s: ", run.Patch, table.Ago(run.Began))
		switch {
		case run.Ended.IsZero():
			u.Say("still running\n")
		case run.Failure == nil:
			u.Say("done after %s\n", table.Span(run.Ended.Sub(run.Began)))
		default:
			u.Say("%s\n", u.Style.Bad(table.Clean(run.Failure.Message)))
			for _, line := range run.Failure.Logs {
				u.Say("  %s\n", table.Clean(line))
			}
		}
	}
}

func nodeVersion(v *core.NodeView) string {
	if v.Node == nil {
		return "–"
	}
	return v.Node.Version
}

func nodeAddress(v *core.NodeView) string {
	if v.Member == nil {
		return ""
	}
	return v.Member.Address
}

func (u commands) nodeRole(v *core.NodeView) string {
	switch {
	case v.Leader:
		return u.Style.Good("leader")
	case v.Member == nil:
		return ""
	}
	if v.Member.Pool != "" {
		return "pool " + v.Member.Pool
	}
	return string(v.Member.Role)
}

func (u commands) nodeState(v *core.NodeView) string {
	switch {
	case v.Member != nil && v.Member.State != core.MemberActive:
		return u.Style.Warn(string(v.Member.State))
	case v.Status != nil && v.Status.Planned:
		return u.Style.Warn("shut down")
	case v.Status != nil && v.Status.State != core.NodeReady:
		return u.Style.Bad(string(v.Status.State))
	case v.Node != nil && v.Node.Shutdown != nil:
		return u.Style.Warn("shutting down")
	case v.Member != nil && v.Member.Drain != nil:
		return u.Style.Warn("drained")
	case v.Node == nil:
		return u.Style.Warn("joining")
	}
	return u.Style.Good(string(core.NodeReady))
}

// targets lists the targets of a node. Unhealthy ones end with an exclamation mark.
func (u commands) targets(v *core.NodeView) string {
	if v.Node == nil {
		return ""
	}
	out := ""
	for i := range v.Node.Targets {
		t := &v.Node.Targets[i]
		if out != "" {
			out += " "
		}
		name := t.Driver + "/" + t.Name
		if !t.Healthy {
			name = u.Style.Bad(name + "!")
		}
		out += name
	}
	return out
}

func (u commands) nodeShow(c *cli.Context, api *client.Client, name string) error {
	if c.Bool("settings") {
		return u.nodeSettings(c, api, name)
	}

	v, err := api.NodeView(c.Context, name)
	if err != nil {
		return err
	}
	instances, err := connect.All(c.Context, api.Instances, client.List{Node: name})
	if err != nil {
		return err
	}
	return u.Show(c, outputOf(&v), func() error { return u.printNode(&v, instances) })
}

func (u commands) printNode(v *core.NodeView, instances []core.InstanceView) error {
	u.Say("%s   %s   %s", u.Style.Bold(v.Name), u.nodeRole(v), u.nodeState(v))
	if v.Status != nil && v.Status.State != core.NodeReady {
		u.Say(" since %s: %s", v.Status.Since.Local().Format("15:04:05"), table.Clean(v.Status.Reason))
	}
	u.Say("\n")
	if m := v.Member; m != nil {
		u.Say("address %s   member since %s", m.Address, m.Joined.Local().Format(time.DateTime))
		if m.Drain != nil {
			u.Say("   drained by %s since %s", m.Drain.By, m.Drain.Since.Local().Format(time.DateTime))
		}
		u.Say("\n")
	}
	if v.Machine != nil {
		u.printMachine(v.Machine)
	}
	if n := v.Node; n != nil {
		u.Say("instard %s since %s   reads stored formats up to level %d",
			n.Version, n.Started.Local().Format(time.DateTime), max(n.Level, 1))
		if n.API != "" {
			u.Say("   API %s", n.API)
		}
		for _, key := range slices.Sorted(maps.Keys(n.Labels)) {
			u.Say("   %s=%s", key, n.Labels[key])
		}
		u.Say("\n\n")
		t := table.New("KIND", "DRIVER", "TARGET", "SCOPE", "STATE", "CAPACITY")
		for _, target := range n.Targets {
			t.Row(string(target.Kind), target.Driver, target.Name, string(target.Scope), u.Health(target),
				ui.Capacity(target.Capacity))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	}
	if len(instances) == 0 {
		return nil
	}
	u.Say("\n")
	return u.PrintInstances(instances)
}

// nodeOutput is a node in JSON and YAML: the view of the API, and the fields of the node's own description at the top
// level, where scripts for the first version expect them.
type nodeOutput struct {
	core.NodeView
	Format  int               `json:"format,omitempty"`
	Version string            `json:"version,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
	Targets []core.Target     `json:"targets,omitempty"`
	Started time.Time         `json:"started,omitzero"`
}

func outputOf(v *core.NodeView) nodeOutput {
	out := nodeOutput{NodeView: *v}
	if n := v.Node; n != nil {
		out.Format, out.Version, out.Labels, out.Targets, out.Started = n.Format, n.Version, n.Labels, n.Targets, n.Started
	}
	return out
}

func outputsOf(items []core.NodeView) []nodeOutput {
	out := make([]nodeOutput, 0, len(items))
	for i := range items {
		out = append(out, outputOf(&items[i]))
	}
	return out
}
