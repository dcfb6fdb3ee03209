package artifacts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// The headers of a refusal have the code and the hint of its error. The body has the message.
const (
	codeHeader = "Instar-Code"
	hintHeader = "Instar-Hint"
)

// delegate lets a node that has a compute target do what this node cannot, because it lacks that target. It goes on to
// the next node while one is unreachable or lacks the source.
func delegate[T any](
	ctx context.Context, x *Exchange, compute core.Compute, ask func(node string) (T, error),
) (answer T, err error) {
	var missing, unavailable error
	for _, node := range x.nodesWith(compute, identity.CallerOf(ctx).Via) {
		answer, err = ask(node)
		switch core.CodeOf(err) {
		case core.CodeNotFound:
			missing = cmp.Or(missing, err)
		case core.CodeUnavailable:
			unavailable = cmp.Or(unavailable, err)
		default:
			return answer, err
		}
	}

	var none error = core.Errorf(core.CodeNotFound, "no reachable node has the target %s/%s",
		compute.Driver, cmp.Or(compute.Target, "*")).
		WithHint("%s", setting.NewTarget(core.DriverCompute, compute.Driver, compute.Target))
	return answer, cmp.Or(missing, unavailable, none)
}

// nodesWith returns the other nodes that have a target: first the preferred one, then the voters. The machines
// of pools come last, because they end with what they have received.
func (x *Exchange) nodesWith(compute core.Compute, preferred string) []string {
	view := x.State.View()
	isWanted := func(t core.Target) bool {
		return t.Kind == core.DriverCompute && t.Driver == compute.Driver && t.Name == cmp.Or(compute.Target, t.Name)
	}

	var first, voters, workers, machines []string
	for _, name := range state.NodesWithDriver(view, compute.Driver, core.NodeUnreachable) {
		switch node, _ := state.Nodes.Get(view, name); {
		case name == x.Node || !slices.ContainsFunc(node.Targets, isWanted):
		case name == preferred:
			first = append(first, name)
		case x.isVoter(name):
			voters = append(voters, name)
		case state.IsMachine(view, name):
			machines = append(machines, name)
		default:
			workers = append(workers, name)
		}
	}
	return slices.Concat(first, voters, workers, machines)
}

func (x *Exchange) isVoter(node string) bool {
	member, _ := state.Members.Get(x.State.View(), node)
	return member.Role == core.RoleVoter
}

// ask sends a request to another member and decodes the response.
func (x *Exchange) ask(ctx context.Context, node, path string, request, answer any) error {
	return x.askWithFile(ctx, node, path, request, nil, answer)
}

// askWithFile is ask for a request that the content of a file follows. file may be nil.
func (x *Exchange) askWithFile(ctx context.Context, node, path string, request any, file io.Reader, answer any) error {
	if x.Mesh == nil {
		return core.Errorf(core.CodeUnavailable, "this cluster has no other node")
	}
	data, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var body io.Reader = bytes.NewReader(data)
	if file != nil {
		body = io.MultiReader(body, file)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, mesh.URL(node, path), body)
	if err != nil {
		return err
	}
	resp, err := x.Mesh.Client().Do(req)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "node %s: %w", node, err)
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely

	if resp.StatusCode != http.StatusOK {
		return readRefusal(node, resp)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(answer); err != nil {
		return core.Errorf(core.CodeUnavailable, "node %s: %w", node, err)
	}
	return nil
}

func readRefusal(node string, resp *http.Response) error {
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024)) // without the text, the message is only less detailed

	// Older nodes send no code.
	code := cmp.Or(core.Code(resp.Header.Get(codeHeader)), core.CodeUnavailable)
	return core.Errorf(code, "node %s: %s", node, bytes.TrimSpace(text)).WithHint("%s", resp.Header.Get(hintHeader))
}

// reply answers a request of ask.
func reply[T any](w http.ResponseWriter, answer T, err error) {
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // fails only if the other node has disconnected
		return
	}

	if cause, ok := core.AsError(driverhost.Error(err)); ok {
		w.Header().Set(codeHeader, string(cause.Code))
		w.Header().Set(hintHeader, cause.Hint)
	}
	http.Error(w, err.Error(), statusOf(err))
}

// withDriver returns a handler that answers a resolveRequest with a driver of this node.
func withDriver[T any](
	x *Exchange, do func(context.Context, sdk.Compute, resolveRequest) (T, error),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var asked resolveRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxResolve)).Decode(&asked); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		driver, err := x.Host.Compute(asked.Compute.Driver, asked.Compute.Target)
		if err != nil {
			http.Error(w, err.Error(), statusMissing)
			return
		}

		answer, err := do(r.Context(), driver, asked)
		reply(w, answer, err)
	}
}
