package output

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/tunnel"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// portPath connects another member with a forwarded port of an instance on this node.
	portPath = "/instances/port"

	// connectPatience is how long a connection waits for an instance, as during the release of a database.
	connectPatience = 30 * time.Second
	dialLimit       = 3 * time.Second

	// maxForwarded is how many connections the clients of one node have together. It leaves the members most of the
	// connections that they accept from each other.
	maxForwarded = 256
)

// HoldForward implements deployapi.Output.
func (s *Source) HoldForward(ctx context.Context, run *core.TaskRun, opened func() error) error {
	if err := s.reportExec(ctx, run.ID(), nil); err != nil {
		return err
	}

	if err := opened(); err == nil {
		ended, err := s.awaitRun(ctx, run.ID(), func(r *core.TaskRun) bool { return r.State.Over() })
		if err == nil {
			return core.Errorf(core.CodeConflict, "%s", ended.Result().Message)
		}
	}

	result := core.TaskResult{State: core.TaskSucceeded, Message: "its client has disconnected"}
	var why error = core.Errorf(core.CodeUnavailable, "node %s has ended the connection", s.Node)
	if cause := context.Cause(ctx); core.CodeOf(cause) == core.CodeDenied {
		result, why = core.TaskResult{State: core.TaskInterrupted, Message: cause.Error()}, cause
	}

	// The connections must not wait for a leader. Without this report, the leader ends the run at its timeout.
	go func() { _ = s.reportExec(ctx, run.ID(), &result) }()
	return why
}

// ConnectForward implements deployapi.Output.
func (s *Source) ConnectForward(
	ctx context.Context, run *core.TaskRun, accept func() (io.ReadWriteCloser, error),
) error {
	defer s.forwarded.Add(-1)
	if s.forwarded.Add(1) > maxForwarded {
		return core.Errorf(core.CodeLimited, "node %s forwards %d connections already", s.Node, maxForwarded)
	}

	instance, err := s.dialService(ctx, run)
	if err != nil {
		return err
	}
	return joinWith(ctx, instance, accept)
}

func joinWith(ctx context.Context, instance io.ReadWriteCloser, accept func() (io.ReadWriteCloser, error)) error {
	client, err := accept()
	if err != nil {
		return errors.Join(err, instance.Close())
	}
	tunnel.Join(ctx, client, instance)
	return nil
}

// dialService connects to an instance that serves now, and waits for one if necessary.
func (s *Source) dialService(ctx context.Context, run *core.TaskRun) (io.ReadWriteCloser, error) {
	for began := time.Now(); ; {
		view := s.State.View()
		failure := fmt.Errorf("it has no running instance with the port %s on a reachable node", run.Forward.Port)
		for _, inst := range rankInstances(view, run, s.Node) {
			conn, err := s.dialInstance(ctx, run, &inst)
			if err == nil {
				return conn, nil
			}
			failure = fmt.Errorf("instance %s on node %s: %w", inst.ID, inst.Node, err)
		}

		svc, _ := state.Services.Get(view, run.Service)
		if svc.Count == 0 || time.Since(began) > connectPatience {
			return nil, core.Errorf(core.CodeConflict, "service %q cannot be reached: %w", run.Service, failure).
				WithHint("%s", core.Command("status", run.Service))
		}
		if err := retry.Pause(ctx, time.Second/4); err != nil {
			return nil, err
		}
	}
}

// rankInstances returns the instances that a forwarded connection may get, the best one first.
func rankInstances(view *state.View, run *core.TaskRun, own string) (ranked []core.Instance) {
	svc, _ := state.Services.Get(view, run.Service)
	ranks := map[string]int{}
	for id, inst := range state.Instances.By(view, state.ByService, run.Service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		runs := inst.Desired == core.DesiredRun && inst.Run == "" && addressOf(view, run, &inst) != ""
		if !runs || state.WhyUnavailable(view, inst.Node, core.NodeUnreachable) != "" {
			continue
		}

		// While a rollout replaces the active revision, only verified instances of the next one stand in (I1). An
		// operator may need one of the active revision that is not healthy, to repair it.
		isActive := inst.Revision == svc.Active
		switch {
		case isActive && status.Healthy && inst.Node == own:
			ranks[id] = 1
		case isActive && status.Healthy:
			ranks[id] = 2
		case inst.Revision == svc.Revision && status.Healthy:
			ranks[id] = 3
		case isActive:
			ranks[id] = 4
		default:
			continue
		}
		ranked = append(ranked, inst)
	}

	slices.SortStableFunc(ranked, func(a, b core.Instance) int { return ranks[a.ID] - ranks[b.ID] })
	return ranked
}

// addressOf returns where the node of an instance reaches a forwarded port; empty: nowhere.
func addressOf(view *state.View, run *core.TaskRun, inst *core.Instance) string {
	status, _ := state.InstanceStatuses.Get(view, inst.ID)
	revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
	port, isDeclared := run.Forward.Find(revision.Spec.Ports)
	if !isDeclared || inst.Service != run.Service || status.Phase != core.InstanceRunning {
		return ""
	}
	return status.Addresses[port.Name]
}

func (s *Source) dialInstance(ctx context.Context, run *core.TaskRun, inst *core.Instance) (io.ReadWriteCloser, error) {
	if inst.Node != s.Node && s.Mesh != nil {
		return s.dialRemote(ctx, run, inst)
	}

	address := addressOf(s.State.View(), run, inst)
	if address == "" || inst.Node != s.Node {
		return nil, errors.New("it does not have the port")
	}
	return (&net.Dialer{Timeout: dialLimit}).DialContext(ctx, "tcp", address)
}

func (s *Source) dialRemote(ctx context.Context, run *core.TaskRun, inst *core.Instance) (io.ReadWriteCloser, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*dialLimit) // an upgraded connection outlives its request
	defer cancel()

	target := mesh.URL(inst.Node, portPath+"?"+url.Values{"run": {run.ID()}, "instance": {inst.ID}}.Encode())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", core.ForwardProtocol)

	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return nil, err
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}

	defer func() { _ = resp.Body.Close() }()               // only read
	why, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // the status is enough
	return nil, errors.New(cmp.Or(strings.TrimSpace(string(why)), resp.Status))
}

// servePort takes the service and the port from the log, and only from the node that the log names.
func (s *Source) servePort(w http.ResponseWriter, r *http.Request) {
	lookup, stop := context.WithTimeout(r.Context(), dialLimit)
	defer stop()
	run, err := s.awaitRun(lookup, r.URL.Query().Get("run"), func(run *core.TaskRun) bool { return run.Forward != nil })
	if peer, _ := mesh.PeerOf(r.Context()); err != nil || run.State.Over() || run.Attempt().Node != peer.Node {
		http.Error(w, "the log has no such forwarded port of this node", http.StatusForbidden)
		return
	}

	inst, _ := state.Instances.Get(s.State.View(), r.URL.Query().Get("instance"))
	if inst.Node != s.Node || tunnel.Check(r) != nil {
		http.Error(w, "this node has no such instance", http.StatusNotFound)
		return
	}
	instance, err := s.dialInstance(r.Context(), &run, &inst)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}

	// The other member notices a failure by the end of the connection.
	_ = joinWith(r.Context(), instance, func() (io.ReadWriteCloser, error) { return tunnel.Accept(w) })
}
