package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// VolumeSnapshots lists the snapshots of volumes; List.Service keeps to one service.
func (c *Client) VolumeSnapshots(ctx context.Context, l List) (core.Page[core.VolumeSnapshot], error) {
	return get[core.Page[core.VolumeSnapshot]](ctx, c, "/v1/volume-snapshots", l.query())
}

// VolumeSnapshot reads one snapshot of volumes.
func (c *Client) VolumeSnapshot(ctx context.Context, service, name string) (core.VolumeSnapshot, error) {
	return get[core.VolumeSnapshot](ctx, c, volumeSnapshotPath(service, name), nil)
}

// SaveVolumes takes a snapshot of volumes of a service; without names, of all. It returns before the snapshot is
// complete: VolumeSnapshot returns the progress.
func (c *Client) SaveVolumes(
	ctx context.Context, w Write, service string, volumes []string,
) (core.VolumeSnapshot, error) {
	return post[core.VolumeSnapshot](ctx, c, http.MethodPost,
		"/v1/services/"+url.PathEscape(service)+"/volume-snapshots", w, map[string]any{"volumes": volumes})
}

// RemoveVolumeSnapshot deletes a snapshot of volumes.
func (c *Client) RemoveVolumeSnapshot(ctx context.Context, w Write, service, name string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, volumeSnapshotPath(service, name), w, nil)
}

// RestoreVolumes restores volumes of a service from a snapshot; without names, all that it has. It returns before the
// restore is complete: VolumeRestore returns the progress.
func (c *Client) RestoreVolumes(
	ctx context.Context, w Write, service, snapshot string, volumes []string,
) (core.VolumeRestore, error) {
	return post[core.VolumeRestore](ctx, c, http.MethodPost, volumeSnapshotPath(service, snapshot)+"/restore", w,
		map[string]any{"volumes": volumes})
}

// VolumeRestore reads the newest return of a service's volumes to a snapshot.
func (c *Client) VolumeRestore(ctx context.Context, service string) (core.VolumeRestore, error) {
	return get[core.VolumeRestore](ctx, c, "/v1/services/"+url.PathEscape(service)+"/volume-restore", nil)
}

// RollbackWithData is Rollback, and the service gets back the data that the revision has left.
func (c *Client) RollbackWithData(ctx context.Context, w Write, service string, to int) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, "/v1/services/"+url.PathEscape(service)+"/rollback", w,
		map[string]any{"to": to, "restore_data": true})
}

func volumeSnapshotPath(service, name string) string {
	return "/v1/services/" + url.PathEscape(service) + "/volume-snapshots/" + url.PathEscape(name)
}
