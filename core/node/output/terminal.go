package output

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
)

// terminalPath connects another member with the terminal of an instance on this node. Both directions are active at the
// same time: JSON objects come in, and the output of the program goes out unchanged.
const terminalPath = "/instances/terminal"

// Attach implements deployapi.Output.
func (s *Source) Attach(
	ctx context.Context, instance string, in <-chan core.TerminalInput, out func([]byte) error,
) error {
	inst, err := state.Instances.Find(s.State.View(), instance)
	if err != nil {
		return err
	}
	if inst.Node != s.Node && s.Mesh != nil {
		return s.attachRemote(ctx, &inst, in, out)
	}
	if err := targets.CheckNotPaused(s.State.View(), &inst); err != nil {
		return err
	}
	driver, err := s.Host.Compute(inst.Driver, inst.Target)
	if err != nil {
		return err
	}
	attacher, ok := driver.(sdk.Attacher)
	if !ok {
		return core.Errorf(core.CodeUnsupported, "the driver %s has no terminals", inst.Driver)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	typed := make(chan sdk.TerminalInput)
	go func() {
		for {
			select {
			case i := <-in:
				select {
				case typed <- sdk.TerminalInput{Data: i.Data, Rows: i.Rows, Columns: i.Columns}:
				case <-ctx.Done():
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return driverhost.Error(attacher.Attach(ctx, instance, typed, out))
}

// speak connects another member with an instance.
func speak(w http.ResponseWriter, r *http.Request, own *Source) {
	answer := http.NewResponseController(w)
	if err := answer.EnableFullDuplex(); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	in := make(chan core.TerminalInput)
	go func() {
		defer cancel() // the other member has disconnected
		for decoder := json.NewDecoder(r.Body); ; {
			var typed core.TerminalInput
			if decoder.Decode(&typed) != nil {
				return
			}
			select {
			case in <- typed:
			case <-ctx.Done():
				return
			}
		}
	}()
	started := false
	err := own.Attach(ctx, r.URL.Query().Get("instance"), in, func(data []byte) error {
		started = true
		if _, err := w.Write(data); err != nil {
			return err
		}
		return answer.Flush()
	})
	if err != nil && !started {
		w.WriteHeader(http.StatusBadGateway)
		// fails only if the other member has disconnected
		_ = json.NewEncoder(w).Encode(end{End: true, Code: core.CodeOf(err), Message: err.Error()})
	}
}

func (s *Source) attachRemote(
	ctx context.Context, inst *core.Instance, in <-chan core.TerminalInput, out func([]byte) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, write := io.Pipe()
	defer func() { _ = body.Close() }() // ends the loop below
	go func() {
		encoder := json.NewEncoder(write)
		for {
			select {
			case typed := <-in:
				if encoder.Encode(typed) != nil {
					return
				}
			case <-ctx.Done():
				_ = write.Close()
				return
			}
		}
	}()
	target := mesh.URL(inst.Node, terminalPath+"?"+url.Values{"instance": {inst.ID}}.Encode())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, body)
	if err != nil {
		return err
	}
	resp, err := s.Mesh.Client().Do(req)
	if err != nil {
		return core.Errorf(core.CodeUnavailable, "instance %q is on node %q: %w", inst.ID, inst.Node, err).
			WithObject(core.KindInstance, inst.ID)
	}
	defer func() { _ = resp.Body.Close() }() // the stream was read to its end
	if resp.StatusCode != http.StatusOK {
		var why end
		if json.NewDecoder(resp.Body).Decode(&why) != nil {
			return core.Errorf(core.CodeUnavailable, "node %q answers %s", inst.Node, resp.Status)
		}
		return &core.Error{Code: why.Code, Message: why.Message}
	}
	for buffer := make([]byte, 32<<10); ; {
		n, err := resp.Body.Read(buffer)
		if n > 0 {
			if err := out(buffer[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return core.Errorf(core.CodeUnavailable, "the session with %q broke off on node %q: %w", inst.ID, inst.Node, err)
		}
	}
}
