package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Checkpoints lists the named points of the log.
func (c *Client) Checkpoints(ctx context.Context, list List) (core.Page[core.Checkpoint], error) {
	return get[core.Page[core.Checkpoint]](ctx, c, "/v1/checkpoints", list.query())
}

// CreateCheckpoint gives a name to a point of the log. The zero Point is now.
func (c *Client) CreateCheckpoint(ctx context.Context, w Write, name string, at core.Point) (core.Receipt, error) {
	body := map[string]any{"name": name}
	if at != (core.Point{}) {
		body["at"] = at
	}
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/checkpoints", w, body)
}

// DeleteCheckpoint deletes the name of a point. The records stay.
func (c *Client) DeleteCheckpoint(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, "/v1/checkpoints/"+url.PathEscape(name), w, nil)
}

// PlanReturn returns what going back to a point would change.
func (c *Client) PlanReturn(ctx context.Context, to core.Point) (core.Return, error) {
	return c.PlanReturnFor(ctx, "", to)
}

// PlanReturnFor is PlanReturn with the reason that the return will have: policies may require one.
func (c *Client) PlanReturnFor(ctx context.Context, reason string, to core.Point) (core.Return, error) {
	var out core.Return
	err := c.do(ctx, call{
		method: http.MethodPost, path: "/v1/return/plan", body: map[string]any{"to": to}, reason: reason,
	}, &out)
	return out, err
}

// Return takes all services back to their state at a point.
func (c *Client) Return(ctx context.Context, w Write, to core.Point, deleteNewer bool) (core.Return, error) {
	return post[core.Return](ctx, c, http.MethodPost, "/v1/return", w, map[string]any{
		"to": to, "delete_newer": deleteNewer,
	})
}

// ReturnWithCurrentSecrets is Return, and accepts the current values of the secrets that the plan lists as replaced.
func (c *Client) ReturnWithCurrentSecrets(
	ctx context.Context, w Write, to core.Point, deleteNewer bool,
) (core.Return, error) {
	body := map[string]any{"to": to, "delete_newer": deleteNewer, "current_secrets": true}
	return post[core.Return](ctx, c, http.MethodPost, "/v1/return", w, body)
}

// Recovery compares what runs after a restore with the restored state.
func (c *Client) Recovery(ctx context.Context) (core.RecoveryView, error) {
	return get[core.RecoveryView](ctx, c, "/v1/recovery", nil)
}

// ApproveRecovery allows a restored cluster to change what runs.
func (c *Client) ApproveRecovery(ctx context.Context, w Write, how core.ApproveRequest) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPost, "/v1/recovery/approve", w, how)
}

// DownloadSnapshot writes a new snapshot to w.
func (c *Client) DownloadSnapshot(ctx context.Context, w io.Writer, artifacts bool) error {
	return c.DownloadSnapshotParts(ctx, w, core.SnapshotParts{Artifacts: artifacts})
}

// DownloadSnapshotParts is DownloadSnapshot with a selection of the parts in addition to the state.
func (c *Client) DownloadSnapshotParts(ctx context.Context, w io.Writer, parts core.SnapshotParts) error {
	query := url.Values{"artifacts": {strconv.FormatBool(parts.Artifacts)}, "volumes": {strconv.FormatBool(parts.Volumes)}}
	if parts.Encrypt {
		if _, err := c.SnapshotRecipient(ctx); err != nil { // an older node would ignore the parameter
			return err
		}
		query.Set("encrypt", "true")
	}
	resp, err := c.send(ctx, call{method: http.MethodGet, path: "/v1/snapshot", query: query})
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // everything has been read, or failed
	if _, err := io.Copy(w, resp.Body); err != nil {
		return core.Errorf(core.CodeUnavailable, "the connection broke while the snapshot was read: %w", err).
			WithHint("the reason is in instard's log")
	}
	return nil
}

// SnapshotRecipient returns the public part of the recovery key, to which snapshots are encrypted.
func (c *Client) SnapshotRecipient(ctx context.Context) (string, error) {
	out, err := get[struct{ Recipient string }](ctx, c, "/v1/snapshots/recipient", nil)
	return out.Recipient, err
}

// SaveSnapshot makes the node save a snapshot to one of its directories, or to a bucket.
func (c *Client) SaveSnapshot(ctx context.Context, w Write, to string, artifacts bool) (core.SnapshotSaved, error) {
	return c.SaveSnapshotParts(ctx, w, to, core.SnapshotParts{Artifacts: artifacts})
}

// SaveSnapshotParts is SaveSnapshot with a selection of the parts in addition to the state.
func (c *Client) SaveSnapshotParts(
	ctx context.Context, w Write, to string, parts core.SnapshotParts,
) (core.SnapshotSaved, error) {
	return post[core.SnapshotSaved](ctx, c.nodeWith(to), http.MethodPost, "/v1/snapshots", w, struct {
		To        string `json:"to"`
		Artifacts bool   `json:"artifacts"`
		Volumes   bool   `json:"volumes"`
		Encrypt   bool   `json:"encrypt,omitempty"` // an older node refuses it
	}{to, parts.Artifacts, parts.Volumes, parts.Encrypt})
}

// Snapshots lists the snapshots in a directory of the node, or in a bucket.
func (c *Client) Snapshots(ctx context.Context, in string, all bool) ([]core.SnapshotFile, error) {
	query := url.Values{"in": {in}, "all": {strconv.FormatBool(all)}}
	out, err := get[core.SnapshotList](ctx, c.nodeWith(in), "/v1/snapshots", query)
	return out.Items, err
}

// PruneSnapshots deletes old snapshots and returns the deleted ones.
func (c *Client) PruneSnapshots(
	ctx context.Context, w Write, in string, keep int, keepFor core.Duration,
) ([]core.SnapshotFile, error) {
	body := map[string]any{"in": in, "keep": keep, "keep_for": keepFor}
	out, err := post[core.SnapshotList](ctx, c.nodeWith(in), http.MethodPost, "/v1/snapshots/prune", w, body)
	return out.Items, err
}

// VerifySnapshot makes the node check a snapshot in one of its directories, or in a bucket.
func (c *Client) VerifySnapshot(
	ctx context.Context, file string, keys []string, deep bool,
) (core.SnapshotReport, error) {
	var out core.SnapshotReport
	body := map[string]any{"file": file, "keys": keys, "deep": deep}
	err := c.nodeWith(file).do(ctx, call{method: http.MethodPost, path: "/v1/snapshots/verify", body: body}, &out)
	return out, err
}

// Drill makes the node restore the newest snapshot into a temporary directory, as a test.
func (c *Client) Drill(ctx context.Context, in string, keys []string) (core.SnapshotReport, error) {
	var out core.SnapshotReport
	err := c.nodeWith(in).do(ctx, call{
		method: http.MethodPost, path: "/v1/snapshots/drill", body: map[string]any{"in": in, "keys": keys},
	}, &out)
	return out, err
}

// Schedules lists the schedules of automatic snapshots.
func (c *Client) Schedules(ctx context.Context, list List) (core.Page[core.Schedule], error) {
	return get[core.Page[core.Schedule]](ctx, c, "/v1/schedules", list.query())
}

// PutSchedule creates or changes a schedule of automatic snapshots.
func (c *Client) PutSchedule(ctx context.Context, w Write, schedule core.Schedule) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodPut, "/v1/schedules/"+url.PathEscape(schedule.Name), w, schedule)
}

// DeleteSchedule deletes a schedule. The snapshots stay.
func (c *Client) DeleteSchedule(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, "/v1/schedules/"+url.PathEscape(name), w, nil)
}

// Restore replaces the state of the cluster by that of a snapshot. The snapshot is uploaded from file; if file is nil,
// the node reads it from the address from. The request is never repeated: if the connection breaks, check the state of
// the cluster.
func (c *Client) Restore(
	ctx context.Context, w Write, file io.Reader, from string, rebuild bool,
) (core.Receipt, error) {
	return c.RestoreWith(ctx, w, file, from, RestoreOptions{Rebuild: rebuild})
}

// RestoreOptions are the options of RestoreWith.
type RestoreOptions struct {
	Rebuild bool // approve the recovery when every node has reported its instances
	// AcceptLostSecrets restores a running cluster although it lacks keys of the snapshot's secrets. The caller sends them
	// afterwards with AdoptSecretKeys, or sets the secrets again. Without it the answer is CodeConflict.
	AcceptLostSecrets bool
	// IfUnused restores only on a node that no user has changed since its first start. The snapshot may then be of
	// another cluster. Nodes before level 10 ignore it.
	IfUnused bool
	// AcceptDamage restores a snapshot with damaged history. The damaged records become holes of the audit log.
	AcceptDamage bool
}

// RestoreWith is Restore with more options.
func (c *Client) RestoreWith(
	ctx context.Context, w Write, file io.Reader, from string, options RestoreOptions,
) (core.Receipt, error) {
	query := url.Values{"rebuild": {strconv.FormatBool(options.Rebuild)}}
	if options.AcceptLostSecrets {
		query.Set("accept_lost_secrets", "true")
	}
	if options.AcceptDamage {
		query.Set("accept_damage", "true")
	}
	if options.IfUnused {
		query.Set("if_unused", "true")
	}
	if from != "" {
		query.Set("from", from)
	}
	var out core.Receipt
	req := call{method: http.MethodPost, path: "/v1/restore", query: query, file: file, write: &w}
	err := c.namedNode().do(ctx, req, &out)
	return out, err
}

// RepairStore checks the store of the node that gets the request. The node takes damaged records from other nodes, and
// from a snapshot file or, if that is nil, from its backups. With acceptDamage, the remaining ones become holes of the
// audit log.
func (c *Client) RepairStore(ctx context.Context, file io.Reader, acceptDamage bool) (core.StoreRepair, error) {
	if file == nil {
		file = http.NoBody
	}
	var out core.StoreRepair
	err := c.do(ctx, call{
		method: http.MethodPost, path: "/v1/snapshots/repair", file: file, write: &Write{},
		query: url.Values{"accept_damage": {strconv.FormatBool(acceptDamage)}},
	}, &out)
	return out, err
}
