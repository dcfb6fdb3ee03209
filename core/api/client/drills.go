package client

import (
	"context"
	"net/http"

	"github.com/instarhq/instar/core"
)

// DrillBackup begins to restore a backup in a sandbox, and to check its services there.
func (c *Client) DrillBackup(ctx context.Context, w Write, what core.BackupDrillRequest) (core.BackupJobView, error) {
	return post[core.BackupJobView](ctx, c, http.MethodPost, "/v1/backup/drill", w, what)
}

// Rehearse begins to apply a set to the newest backup in a sandbox, and to roll it back. It changes no service.
func (c *Client) Rehearse(ctx context.Context, w Write, set core.Set) (core.BackupJobView, error) {
	body := struct {
		Set core.Set `json:"set"`
	}{set}
	return post[core.BackupJobView](ctx, c, http.MethodPost, "/v1/backup/rehearse", w, body)
}
