package secrets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"filippo.io/age"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// SetRecoveryKey sets the recipient for which snapshots contain the keys of secrets, in encrypted form. The operator
// keeps the identity.
func (k *Service) SetRecoveryKey(ctx context.Context, meta core.Meta, recipient string) (core.Receipt, error) {
	if _, err := age.ParseX25519Recipient(recipient); err != nil {
		return core.Receipt{}, core.Errorf(core.CodeInvalid,
			"that is not the public half of an age key, which begins with age1").
			WithHint("`instar secret recovery-key` makes a pair, and sends the public half alone")
	}
	key := core.RecoveryKey{
		Format: core.Format, Recipient: recipient, Created: k.cfg.Now().UTC().Round(0), By: meta.Principal,
	}
	return k.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
		state.RecoveryKeys.Put(tx, core.RecoveryKeyObject, key)
		return nil
	})
}

// Export returns the keys of all secrets for a snapshot; nil: there are no secrets. Problems are part of the result,
// because a snapshot without keys is better than none.
func (k *Service) Export(ctx context.Context) *core.SnapshotSecrets {
	view := k.cfg.State.View()
	ids := needed(view)
	if len(ids) == 0 {
		return nil
	}
	out := &core.SnapshotSecrets{Values: len(ids)}
	recovery, there := state.RecoveryKeys.Get(view, core.RecoveryKeyObject)
	if !there {
		out.Problem = "the cluster has no recovery key"
		return out
	}
	if !k.keeps() {
		return k.exportOfOthers(ctx, out)
	}
	return k.ExportTo(ctx, recovery.Recipient)
}

// ExportTo is Export for any age recipient, on a voter.
func (k *Service) ExportTo(ctx context.Context, recipient string) *core.SnapshotSecrets {
	ids := needed(k.cfg.State.View())
	out := &core.SnapshotSecrets{Values: len(ids)}
	keys, err := k.keysOf(ctx, ids)
	if missing := len(k.lacks(ids)); missing > 0 {
		out.Problem = fmt.Sprintf("%d of %d keys are not available", missing, len(ids))
		if err != nil {
			out.Problem += ": " + err.Error()
		}
	}
	out.Sealed, err = sealFor(recipient, keys)
	if err != nil {
		out.Problem = err.Error()
		return out
	}
	out.Recipient = recipient
	return out
}

// Keys returns the available keys of all secrets, on a voter. The error says why some may be missing.
func (k *Service) Keys(ctx context.Context) ([]core.SecretKey, error) {
	return k.keysOf(ctx, needed(k.cfg.State.View()))
}

func (k *Service) keysOf(ctx context.Context, ids []string) (keys []core.SecretKey, err error) {
	err = k.fetch(ctx, ids)
	for _, id := range ids {
		if key, here := k.ring.Get(id); here {
			keys = append(keys, key.SecretKey)
		}
	}
	return keys, err
}

// exportOfOthers requests the result of Export from the other voters.
func (k *Service) exportOfOthers(ctx context.Context, none *core.SnapshotSecrets) *core.SnapshotSecrets {
	others, err := k.others()
	for _, node := range others {
		one, cancel := context.WithTimeout(ctx, perNode)
		out, failure := k.askExport(one, node)
		cancel()
		if failure == nil && out != nil {
			return out
		}
		err = errors.Join(err, failure)
	}
	none.Problem = fmt.Sprintf("no voter has given the keys: %v", err)
	return none
}

func sealFor(recipient string, keys []core.SecretKey) ([]byte, error) {
	to, err := age.ParseX25519Recipient(recipient)
	if err != nil {
		return nil, fmt.Errorf("recovery key: %w", err)
	}
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, to)
	if err == nil {
		err = json.NewEncoder(w).Encode(keys)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("recovery key: %w", err)
	}
	return sealed.Bytes(), nil
}

// Adopt imports the keys of a snapshot after a restore. It takes only keys that the state needs, and that decrypt their
// values.
func (k *Service) Adopt(ctx context.Context, keys []core.SecretKey) (adopted int, err error) {
	if !k.keeps() {
		return 0, core.Errorf(core.CodeUnsupported, "node %q does not vote: it keeps no keys of secrets", k.cfg.Node).
			WithHint("ask a voter")
	}
	values := map[string]core.SecretValue{}
	for _, v := range state.SecretValues.All(k.cfg.State.View()) {
		if v.Destroyed.IsZero() {
			values[v.Key] = v
		}
	}
	var good []Key
	for _, key := range keys {
		v, wanted := values[key.ID]
		if !wanted {
			continue
		}
		if _, err := open(key.Key, &v); err != nil {
			return 0, err
		}
		good = append(good, Key{SecretKey: key, Since: k.cfg.Now().UTC()})
	}
	if len(good) == 0 {
		return 0, nil
	}
	return len(good), k.Spread(ctx, good...)
}
