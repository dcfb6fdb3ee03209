package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Volumes lists the volumes of services.
func (c *Client) Volumes(ctx context.Context, l List) (core.Page[core.VolumeView], error) {
	return get[core.Page[core.VolumeView]](ctx, c, "/v1/volumes", l.query())
}

// Volume reads one volume of a service.
func (c *Client) Volume(ctx context.Context, service, name string) (core.VolumeView, error) {
	return get[core.VolumeView](ctx, c, volumePath(service, name), nil)
}

// RemoveVolume deletes a volume with its data.
func (c *Client) RemoveVolume(ctx context.Context, w Write, service, name string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, volumePath(service, name), w, nil)
}

// RenameVolume gives the data of a volume to the one with the id to, such as "postgres/data".
func (c *Client) RenameVolume(ctx context.Context, w Write, service, name, to string) (core.Applied, error) {
	return c.write(ctx, http.MethodPost, volumePath(service, name)+"/rename", w, map[string]string{"to": to})
}

func volumePath(service, name string) string {
	return "/v1/volumes/" + url.PathEscape(service) + "/" + url.PathEscape(name)
}

// PlanVolumeMove returns the move that MoveVolumes would begin, or its refusal.
func (c *Client) PlanVolumeMove(ctx context.Context, service, to string) (core.VolumeMove, error) {
	return get[core.VolumeMove](ctx, c, volumeMovePath(service)+"/plan", url.Values{"to": {to}})
}

// MoveVolumes begins to move the volumes of a service to a node.
func (c *Client) MoveVolumes(ctx context.Context, w Write, service, to string) (core.VolumeMove, error) {
	return post[core.VolumeMove](ctx, c, http.MethodPost, volumeMovePath(service), w, map[string]string{"to": to})
}

// VolumeMove reads the newest move of a service's volumes.
func (c *Client) VolumeMove(ctx context.Context, service string) (core.VolumeMove, error) {
	return get[core.VolumeMove](ctx, c, volumeMovePath(service), nil)
}

// CancelVolumeMove ends a move before its switch.
func (c *Client) CancelVolumeMove(ctx context.Context, w Write, service string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, volumeMovePath(service), w, nil)
}

func volumeMovePath(service string) string {
	return "/v1/services/" + url.PathEscape(service) + "/volume-move"
}

// PlanVolumeFailover returns the failover to the copy on a node, with its loss. Without a node it chooses the newest
// copy.
func (c *Client) PlanVolumeFailover(ctx context.Context, service, to string) (core.VolumeMove, error) {
	return get[core.VolumeMove](ctx, c, volumeFailoverPath(service)+"/plan", url.Values{"to": {to}})
}

// FailOverVolumes starts a service from the copy on a node. Unless the plan is core.Failover.Fenced, the caller must
// know that a silent node is off. VolumeMove and CancelVolumeMove also apply to a failover.
func (c *Client) FailOverVolumes(ctx context.Context, w Write, service, to string) (core.VolumeMove, error) {
	return post[core.VolumeMove](ctx, c, http.MethodPost, volumeFailoverPath(service), w, map[string]string{"to": to})
}

func volumeFailoverPath(service string) string {
	return "/v1/services/" + url.PathEscape(service) + "/volume-failover"
}
