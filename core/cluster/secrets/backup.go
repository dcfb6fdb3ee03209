package secrets

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// BackupAccess returns a value of core.BackupSecret. Every member gets it, because each one sends its own data.
func (k *Service) BackupAccess(ctx context.Context, number int) ([]byte, error) {
	if k.keeps() {
		return k.openBackupAccess(ctx, number)
	}
	return askAny(ctx, k, func(ctx context.Context, node string) ([]byte, error) {
		out, err := k.ask(ctx, node, http.MethodPost, backupPath, message{Number: number})
		return out.Values[core.BackupSecret], err
	})
}

func (k *Service) openBackupAccess(ctx context.Context, number int) ([]byte, error) {
	value, there := state.SecretValues.Get(k.cfg.State.View(), core.SecretValueID(core.BackupSecret, number))
	if !there || !k.keeps() {
		return nil, core.Errorf(core.CodeUnavailable, "node %q does not have the access to the backups", k.cfg.Node)
	}
	data, err := k.Open(ctx, &value)
	if core.IsNotFound(err) {
		return nil, core.Errorf(core.CodeConflict, "the cluster has lost its password for the backups").
			WithHint("open the repository again: instar backup init ADDRESS -password-file FILE")
	}
	return data, err
}
