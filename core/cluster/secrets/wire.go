package secrets

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
)

// Requests between members over instar-rpc/1.
const (
	keysPath        = "/secrets/keys"
	valuesPath      = "/secrets/values"
	exportPath      = "/secrets/export"
	certificatePath = "/secrets/certificate"
	usersPath       = "/secrets/users"
	backupPath      = "/secrets/backup"
	maxBody         = 64 << 20
)

// message has the fields of all requests and answers.
type message struct {
	Keys     []Key                 `json:"keys,omitempty"`
	IDs      []string              `json:"ids,omitempty"`
	Instance string                `json:"instance,omitempty"`
	Host     string                `json:"host,omitempty"`   // of a certificate
	Number   int                   `json:"number,omitempty"` // of its value
	Route    string                `json:"route,omitempty"`
	Pin      core.SecretPin        `json:"pin,omitzero"` // of its users
	Values   map[string][]byte     `json:"values,omitempty"`
	Export   *core.SnapshotSecrets `json:"export,omitempty"`
	Error    *fault                `json:"error,omitempty"`
}

type fault struct {
	Code    core.Code `json:"code"`
	Message string    `json:"message"`
	Hint    string    `json:"hint,omitempty"`
}

// handle registers the requests of other members.
func (k *Service) handle() {
	voter := func(peer string) error {
		if k.cfg.Members.IsVoter(peer) {
			return nil
		}
		return core.Errorf(core.CodeDenied, "node %q is not a voter, so it cannot have the keys of secrets", peer)
	}
	k.serve("PUT "+keysPath, func(_ context.Context, peer string, in message) (message, error) {
		if err := voter(peer); err != nil {
			return message{}, err
		}
		return message{}, k.ring.Add(in.Keys...)
	})
	k.serve("POST "+keysPath, func(_ context.Context, peer string, in message) (message, error) {
		if err := voter(peer); err != nil {
			return message{}, err
		}
		out := message{}
		for _, id := range in.IDs {
			if key, here := k.ring.Get(id); here {
				out.Keys = append(out.Keys, key)
			}
		}
		return out, nil
	})
	// Only the owner of the recovery key can read this, so any member may have it.
	k.serve("POST "+exportPath, func(ctx context.Context, _ string, _ message) (message, error) {
		if !k.keeps() {
			return message{}, core.Errorf(core.CodeUnavailable, "node %q does not vote: it has no keys of secrets", k.cfg.Node)
		}
		return message{Export: k.Export(ctx)}, nil
	})
	k.serve("POST "+valuesPath, func(ctx context.Context, peer string, in message) (message, error) {
		if !k.keeps() {
			return message{}, core.Errorf(core.CodeUnavailable, "node %q does not vote: it has no keys of secrets", k.cfg.Node)
		}
		values, err := k.valuesFor(ctx, peer, in.Instance)
		return message{Values: values}, err
	})
	k.serve("POST "+certificatePath, func(ctx context.Context, peer string, in message) (message, error) {
		if !k.keeps() {
			return message{}, core.Errorf(core.CodeUnavailable, "node %q does not vote: it has no keys of secrets", k.cfg.Node)
		}
		value, err := k.certificateFor(ctx, peer, in.Host, in.Number)
		return message{Values: map[string][]byte{in.Host: value}}, err
	})
	k.serve("POST "+usersPath, func(ctx context.Context, peer string, in message) (message, error) {
		if !k.keeps() {
			return message{}, core.Errorf(core.CodeUnavailable, "node %q does not vote: it has no keys of secrets", k.cfg.Node)
		}
		value, err := k.usersFor(ctx, peer, in.Route, in.Pin)
		return message{Values: map[string][]byte{in.Route: value}}, err
	})
	k.serve("POST "+backupPath, func(ctx context.Context, _ string, in message) (message, error) {
		value, err := k.openBackupAccess(ctx, in.Number)
		return message{Values: map[string][]byte{core.BackupSecret: value}}, err
	})
}

func (k *Service) serve(pattern string, answer func(ctx context.Context, peer string, in message) (message, error)) {
	k.cfg.Mesh.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		peer, _ := mesh.PeerOf(r.Context())
		var in, out message
		err := json.NewDecoder(io.LimitReader(r.Body, maxBody)).Decode(&in)
		if err != nil {
			err = core.Errorf(core.CodeInvalid, "the request does not decode")
		} else {
			out, err = answer(r.Context(), peer.Node, in)
		}
		if err != nil {
			out = message{Error: &fault{Code: core.CodeOf(err), Message: err.Error()}}
			if e, ok := core.AsError(err); ok {
				out.Error.Hint = e.Hint
			}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // fails only if the other member has disconnected
	})
}

// ask sends a request to another member.
func (k *Service) ask(ctx context.Context, node, method, path string, in message) (message, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return message{}, fmt.Errorf("%s: %w", path, err)
	}
	req, err := http.NewRequestWithContext(ctx, method, mesh.URL(node, path), bytes.NewReader(body))
	if err != nil {
		return message{}, fmt.Errorf("%s: %w", path, err)
	}
	resp, err := k.cfg.Mesh.Client().Do(req)
	if err != nil {
		return message{}, core.Errorf(core.CodeUnavailable, "%w", err)
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely
	var out message
	if resp.StatusCode != http.StatusOK {
		return out, core.Errorf(core.CodeUnavailable, "node %q answered %s: its instard is of an earlier version",
			node, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxBody)).Decode(&out); err != nil {
		return message{}, core.Errorf(core.CodeUnavailable, "the answer of node %q broke off", node)
	}
	if out.Error != nil {
		return message{}, &core.Error{Code: out.Error.Code, Message: out.Error.Message, Hint: out.Error.Hint}
	}
	return out, nil
}

func (k *Service) give(ctx context.Context, node string, keys []Key) error {
	_, err := k.ask(ctx, node, http.MethodPut, keysPath, message{Keys: keys})
	return err
}

func (k *Service) askKeys(ctx context.Context, node string, ids []string) ([]Key, error) {
	out, err := k.ask(ctx, node, http.MethodPost, keysPath, message{IDs: ids})
	return out.Keys, err
}

func (k *Service) askExport(ctx context.Context, node string) (*core.SnapshotSecrets, error) {
	out, err := k.ask(ctx, node, http.MethodPost, exportPath, message{})
	return out.Export, err
}

func (k *Service) askValues(ctx context.Context, node, instance string) (map[string][]byte, error) {
	out, err := k.ask(ctx, node, http.MethodPost, valuesPath, message{Instance: instance})
	return out.Values, err
}
