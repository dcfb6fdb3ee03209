package deployapi

import (
	"context"
	"io"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
)

// InstanceCommands are the commands on one instance.
type InstanceCommands interface {
	ReplaceInstance(ctx context.Context, meta core.Meta, instance string) (core.Applied, error)
}

// Output reads the output of instances on any node, and connects clients with their terminals.
type Output interface {
	// Logs calls line for each line, oldest first. With follow it continues until ctx ends or the instance is gone.
	// tail limits the number of existing lines; 0: all.
	Logs(ctx context.Context, instance string, follow bool, tail int, line func(core.LogLine) error) error
	// Ended returns the last lines of the service's instances that were destroyed last, or those of one instance.
	Ended(ctx context.Context, service, instance string) core.EndedOutputs
	// Search calls entry for the matching lines that the nodes keep, oldest first, and then for the end.
	Search(ctx context.Context, search core.LogSearch, entry func(core.LogEntry) error) error
	// Attach connects the program with in and out until it ends; then it returns nil. If ctx ends before, it ends the
	// program.
	Attach(ctx context.Context, instance string, in <-chan core.TerminalInput, out func([]byte) error) error
	// Exec runs the command of a run in its serving instance. Without an error, the last output has the exit status. If
	// ctx ends before, it ends the command.
	Exec(ctx context.Context, run *core.TaskRun, in <-chan core.ExecInput, out func(core.ExecOutput) error) error
	// HoldForward records the start of a forwarded port, calls opened, and returns why the port has ended.
	HoldForward(ctx context.Context, run *core.TaskRun, opened func() error) error
	// ConnectForward connects to the port at a serving instance, and then joins that with the client that accept returns.
	ConnectForward(ctx context.Context, run *core.TaskRun, accept func() (io.ReadWriteCloser, error)) error
}

// Instances has the operations on instances and their output.
type Instances struct {
	State    *state.State
	Commands InstanceCommands
	Output   Output
}

// InstanceInput names an instance.
type InstanceInput struct {
	Instance string `path:"instance" maxLength:"255"`
}

type listInstancesInput struct {
	route.ListInput
	Service  string `query:"service" maxLength:"63"`
	Node     string `query:"node" maxLength:"63"`
	Revision int    `query:"revision" minimum:"0" doc:"Only of this revision; 0: any"`
	Unknown  bool   `query:"unknown" doc:"Also running instances that the state lacks since a restore"`
}

type logsInput struct {
	InstanceInput
	Follow bool `query:"follow"`
	Tail   int  `query:"tail" minimum:"0" maximum:"100000" doc:"Only the last n existing lines; 0: all"`
}

type endedLogsInput struct {
	route.ServiceInput
	Instance string `query:"instance" maxLength:"255" doc:"Only of this instance"`
}

type searchLogsInput struct {
	route.ServiceInput
	Instance string    `query:"instance" maxLength:"255" doc:"Only of this instance"`
	Revision int       `query:"revision" minimum:"0" doc:"Only of this revision; 0: any"`
	Since    time.Time `query:"since" doc:"No older lines"`
	Until    time.Time `query:"until" doc:"No newer lines"`
	Text     string    `query:"text" maxLength:"1024" doc:"Only lines with this text; in any case if it is lower case"`
	Tail     int       `query:"tail" minimum:"0" maximum:"100000" doc:"Only the last n matching lines; 0: all"`
}

type showInstanceInput struct {
	InstanceInput
	route.AtInput
}

type replaceInstanceInput struct {
	route.WriteInput
	InstanceInput
}

// Routes returns the operations.
func (h Instances) Routes() []route.Route {
	own := route.PathStored(state.Instances, "instance", func(r route.Reader, i *core.Instance) bool {
		return r.MayRead(i.Service)
	})
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-instances", Path: "GET /v1/instances",
			Summary: "Instances with their status",
			Roles:   route.Everyone, Scope: route.EachItem, Ensembles: true,
		}, h.listInstances),
		route.JSON(route.Operation{
			ID: "show-instance", Path: "GET /v1/instances/{instance}",
			Summary: "One instance",
			Roles:   route.Everyone, Scope: own, Shows: []core.Kind{core.KindInstance, core.KindInstanceStatus},
		}, h.showInstance),
		route.Write(route.Operation{
			ID: "replace-instance", Path: "POST /v1/instances/{instance}/replace",
			Summary: "Replace an instance by a new one of its revision",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbInstanceReplace,
		}, func(ctx context.Context, meta core.Meta, in *replaceInstanceInput) (core.Applied, error) {
			return h.Commands.ReplaceInstance(ctx, meta, in.Instance)
		}),
		route.Stream(route.Operation{
			ID: "instance-logs", Path: "GET /v1/instances/{instance}/logs",
			Summary: "Output of an instance, one JSON object (LogLine) a line",
			Roles:   route.OutputReaders, Scope: own,
		}, h.logs),
		route.Stream(route.Operation{
			ID: "search-logs", Path: "GET /v1/services/{service}/logs",
			Summary: "Kept output of a service from all nodes, oldest first, one JSON object (LogEntry) a line",
			Roles:   route.OutputReaders, Scope: route.PathService, Ensembles: true,
		}, h.searchLogs),
		route.JSON(route.Operation{
			ID: "ended-logs", Path: "GET /v1/services/{service}/ended-logs",
			Summary: "Last output of the ten instances that were destroyed last",
			Roles:   route.OutputReaders, Scope: route.PathService, Ensembles: true,
		}, h.endedLogs),
	}
}

func instanceView(v *state.View) func(core.Instance) core.InstanceView {
	standings := state.StandingsOf(v)
	return func(inst core.Instance) core.InstanceView {
		out := core.InstanceView{Instance: inst}
		if status, ok := standings.Of(&inst); ok {
			out.Status = &status.InstanceStatus
		}
		return out
	}
}

func (h Instances) listInstances(ctx context.Context, in *listInstancesInput) (core.Page[core.InstanceView], error) {
	v := h.State.View()
	all := state.OfNamed(v, state.Instances, in.Service)
	keep := func(i core.Instance) bool {
		return i.Run == "" && (in.Node == "" || i.Node == in.Node) && (in.Revision == 0 || i.Revision == in.Revision)
	}
	views := route.Map(route.Filter(all, keep), instanceView(v))
	if in.Unknown {
		views = withUnknown(v, views, func(i core.Instance) bool {
			return keep(i) && state.IsNamed(v, i.Service, in.Service)
		})
	}
	return route.Page(ctx, in.ListInput, v.Seq(), views), nil
}

func (h Instances) showInstance(ctx context.Context, in *showInstanceInput) (core.InstanceView, error) {
	inst, err := route.Find(ctx, state.Instances, in.Instance, in.At)
	if err != nil {
		return core.InstanceView{}, err
	}
	if in.At == 0 {
		v := h.State.View()
		return instanceView(v)(inst), nil
	}
	out := core.InstanceView{Instance: inst}
	status, err := route.Find(ctx, state.InstanceStatuses, in.Instance, in.At)
	if err == nil {
		out.Status = &status
	}
	return out, nil
}

// withUnknown adds the unknown instances that keep selects to a list of instances, which stays sorted by id.
func withUnknown(
	v *state.View, known iter.Seq2[string, core.InstanceView], keep func(core.Instance) bool,
) iter.Seq2[string, core.InstanceView] {
	unknown := findings.Unknown(v)
	if len(unknown) == 0 {
		return known
	}
	all := maps.Collect(known)
	for i := range unknown {
		f := &unknown[i]
		inst := core.Instance{
			Format: core.Format, ID: f.Instance, Service: f.Service, Node: f.Node, Driver: f.Driver, Target: f.Target,
			Desired: core.DesiredRun, Created: f.Found, Reason: f.Detail,
		}
		if f.Destroy {
			inst.Desired = core.DesiredDestroy
		}
		status := core.InstanceStatus{
			Format: core.Format, ID: f.Instance, Service: f.Service, Node: f.Node, Phase: core.InstanceRunning,
			Addresses: f.Addresses, Updated: f.Found,
		}
		if _, isKnown := all[inst.ID]; !isKnown && keep(inst) {
			all[inst.ID] = core.InstanceView{Instance: inst, Status: &status, Unknown: true}
		}
	}
	return route.Sorted(all)
}

func (h Instances) logs(_ context.Context, in *logsInput) (*huma.StreamResponse, error) {
	_, err := state.Instances.Find(h.State.View(), in.Instance)
	if err != nil {
		return nil, err
	}
	return route.Lines(func(ctx context.Context, line func(core.LogLine) error) error {
		return h.Output.Logs(ctx, in.Instance, in.Follow, in.Tail, line)
	}), nil
}

func (h Instances) endedLogs(ctx context.Context, in *endedLogsInput) (core.EndedOutputs, error) {
	all := core.EndedOutputs{Instances: []core.EndedOutput{}}
	for _, service := range state.ServicesNamed(h.State.View(), in.Service) {
		one := h.Output.Ended(ctx, service, in.Instance)
		all.Instances, all.Unreachable = append(all.Instances, one.Instances...), append(all.Unreachable, one.Unreachable...)
	}

	slices.SortStableFunc(all.Instances, func(a, b core.EndedOutput) int { return a.Ended.Compare(b.Ended) })
	all.Unreachable = slices.Compact(slices.Sorted(slices.Values(all.Unreachable)))
	return all, nil
}

func (h Instances) searchLogs(_ context.Context, in *searchLogsInput) (*huma.StreamResponse, error) {
	return route.Lines(func(ctx context.Context, entry func(core.LogEntry) error) error {
		return h.Output.Search(ctx, core.LogSearch{
			Service: in.Service, Instance: in.Instance, Revision: in.Revision,
			Since: in.Since, Until: in.Until, Text: in.Text, Tail: in.Tail,
		}, entry)
	}), nil
}
