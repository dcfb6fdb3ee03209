package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) nodeCommand() *cli.Command {
	return &cli.Command{Name: "node", Usage: "nodes: list, show, drain", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list nodes with their role, state and targets",
			Description: "Example:\n  instar node list", Action: noArgument(u.nodeList),
		},
		{
			Name: "show", Usage: "show a node with its targets and instances", ArgsUsage: "NODE",
			Description: "Example:\n  instar node show n2", Action: oneArgument("node", u.nodeShow),
		},
		u.nodeDrainCommand(),
	}}
}

func (u *ui) nodeList(c *cli.Context, api *client.Client) error {
	items, err := fetchAll(c.Context, api.NodeViews, client.List{})
	if err != nil {
		return err
	}
	return u.show(c, outputsOf(items), func() error { return u.nodeTable(items) })
}

func (u *ui) nodeTable(items []core.NodeView) error {
	t := table.New("NODE", "ROLE", "STATE", "INSTANCES", "VERSION", "ADDRESS", "KERNEL", "TARGETS")
	for i := range items {
		v := &items[i]
		t.Row(v.Name, u.nodeRole(v), u.nodeState(v), fmt.Sprint(v.Instances), nodeVersion(v), nodeAddress(v), u.kernel(v), u.targets(v))
	}
	return t.Write(u.out, u.style)
}

// kernel returns the running kernel, and whether the machine needs a restart.
func (u *ui) kernel(v *core.NodeView) string {
	if v.Machine == nil {
		return "–"
	}
	text := table.Clean(v.Machine.Kernel)
	if len(v.Machine.Restart) > 0 {
		text += " " + u.style.Warn("(needs a restart)")
	}
	return text
}

// printMachine shows the operating system of a node, and its last maintenance.
func (u *ui) printMachine(m *core.Machine) {
	say(u.out, "%s   kernel %s\n", table.Clean(cmp.Or(m.System, "an unknown operating system")), table.Clean(m.Kernel))
	for _, why := range m.Restart {
		say(u.out, "%s the machine needs a restart: %s\n", u.style.Warn("!"), table.Clean(why))
	}
	if m.Broken != "" {
		say(u.out, "%s %s\n", u.style.Warn("!"), table.Clean(m.Broken))
	}
	if run := m.Run; run != nil {
		say(u.out, "patch %s ran the maintenance command %s: ", run.Patch, ago(run.Began))
		switch {
		case run.Ended.IsZero():
			say(u.out, "still running\n")
		case run.Failure == nil:
			say(u.out, "done after %s\n", span(run.Ended.Sub(run.Began)))
		default:
			say(u.out, "%s\n", u.style.Bad(table.Clean(run.Failure.Message)))
			for _, line := range run.Failure.Logs {
				say(u.out, "  %s\n", table.Clean(line))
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

func (u *ui) nodeRole(v *core.NodeView) string {
	switch {
	case v.Leader:
		return u.style.Good("leader")
	case v.Member == nil:
		return ""
	}
	return string(v.Member.Role)
}

func (u *ui) nodeState(v *core.NodeView) string {
	switch {
	case v.Member != nil && v.Member.State != core.MemberActive:
		return u.style.Warn(string(v.Member.State))
	case v.Status != nil && v.Status.Planned:
		return u.style.Warn("shut down")
	case v.Status != nil && v.Status.State != core.NodeReady:
		return u.style.Bad(string(v.Status.State))
	case v.Node != nil && v.Node.Shutdown != nil:
		return u.style.Warn("shutting down")
	case v.Member != nil && v.Member.Drain != nil:
		return u.style.Warn("drained")
	case v.Node == nil:
		return u.style.Warn("joining")
	}
	return u.style.Good(string(core.NodeReady))
}

// targets lists the targets of a node. Unhealthy ones end with an exclamation mark.
func (u *ui) targets(v *core.NodeView) string {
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
			name = u.style.Bad(name + "!")
		}
		out += name
	}
	return out
}

func (u *ui) nodeShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.NodeView(c.Context, name)
	if err != nil {
		return err
	}
	instances, err := fetchAll(c.Context, api.Instances, client.List{Node: name})
	if err != nil {
		return err
	}
	return u.show(c, outputOf(&v), func() error { return u.printNode(&v, instances) })
}

func (u *ui) printNode(v *core.NodeView, instances []core.InstanceView) error {
	say(u.out, "%s   %s   %s", u.style.Bold(v.Name), u.nodeRole(v), u.nodeState(v))
	if v.Status != nil && v.Status.State != core.NodeReady {
		say(u.out, " since %s: %s", v.Status.Since.Local().Format("15:04:05"), table.Clean(v.Status.Reason))
	}
	say(u.out, "\n")
	if m := v.Member; m != nil {
		say(u.out, "address %s   member since %s", m.Address, m.Joined.Local().Format(time.DateTime))
		if m.Drain != nil {
			say(u.out, "   drained by %s since %s", m.Drain.By, m.Drain.Since.Local().Format(time.DateTime))
		}
		say(u.out, "\n")
	}
	if v.Machine != nil {
		u.printMachine(v.Machine)
	}
	if n := v.Node; n != nil {
		say(u.out, "instard %s since %s   reads stored formats up to level %d", n.Version, n.Started.Local().Format(time.DateTime), max(n.Level, 1))
		if n.API != "" {
			say(u.out, "   API %s", n.API)
		}
		for _, key := range slices.Sorted(maps.Keys(n.Labels)) {
			say(u.out, "   %s=%s", key, n.Labels[key])
		}
		say(u.out, "\n\n")
		t := table.New("KIND", "DRIVER", "TARGET", "SCOPE", "STATE", "CAPACITY")
		for _, target := range n.Targets {
			t.Row(string(target.Kind), target.Driver, target.Name, string(target.Scope), u.health(target), capacity(target.Capacity))
		}
		if err := t.Write(u.out, u.style); err != nil {
			return err
		}
	}
	if len(instances) == 0 {
		return nil
	}
	say(u.out, "\n")
	return u.instanceTable(instances)
}

// nodeOutput is a node in JSON and YAML: the view of the API, and the fields of the node's own description at the top level, where
// scripts for the first version expect them.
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
