package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// ClusterInit creates a cluster with this node as its first member. An empty name stands for the configured one.
func (c *Client) ClusterInit(ctx context.Context, w Write, name string) (core.Joined, error) {
	body := map[string]any{}
	if name != "" {
		body["name"] = name
	}
	return post[core.Joined](ctx, c.namedNode(), http.MethodPost, "/v1/cluster/init", w, body)
}

// ClusterJoin makes this node a member of the cluster that has issued the token.
func (c *Client) ClusterJoin(ctx context.Context, w Write, token string) (core.Joined, error) {
	return post[core.Joined](ctx, c.namedNode(), http.MethodPost, "/v1/cluster/join", w, map[string]any{"token": token})
}

// ClusterStatus reads the members with their state, and the risks for the cluster.
func (c *Client) ClusterStatus(ctx context.Context) (core.ClusterStatus, error) {
	return get[core.ClusterStatus](ctx, c, "/v1/cluster/status", nil)
}

// ClusterCheck returns what the loss of each node would cost.
func (c *Client) ClusterCheck(ctx context.Context) (core.ClusterCheck, error) {
	return get[core.ClusterCheck](ctx, c, "/v1/cluster/check", nil)
}

// CreateJoinToken creates a token with which machines can join. Only the first answer to a request id has the
// secret. If that answer is lost, and the caller has not chosen the id, it asks for another token.
func (c *Client) CreateJoinToken(ctx context.Context, w Write, want core.JoinTokenRequest) (core.JoinTokenView, error) {
	const path = "/v1/cluster/tokens"
	made, err := post[core.JoinTokenView](ctx, c, http.MethodPost, path, w, want)
	if core.IsConflict(err) && w.RequestID == "" {
		return post[core.JoinTokenView](ctx, c, http.MethodPost, path, w, want)
	}
	return made, err
}

// JoinTokens lists the join tokens that can be used.
func (c *Client) JoinTokens(ctx context.Context) ([]core.JoinToken, error) {
	out, err := get[struct {
		Items []core.JoinToken `json:"items"`
	}](ctx, c, "/v1/cluster/tokens", nil)
	return out.Items, err
}

// RevokeJoinToken revokes a join token.
func (c *Client) RevokeJoinToken(ctx context.Context, w Write, id string) (core.Applied, error) {
	return c.write(ctx, http.MethodDelete, "/v1/cluster/tokens/"+url.PathEscape(id), w, nil)
}

// ClusterLeave removes this node from its cluster.
func (c *Client) ClusterLeave(ctx context.Context, w Write, drain bool) (core.Applied, error) {
	return c.namedNode().write(ctx, http.MethodPost, "/v1/cluster/leave", w, map[string]any{"drain": drain})
}

// RemoveMember removes a lost node from the cluster. With force it also removes one that still answers.
func (c *Client) RemoveMember(ctx context.Context, w Write, node string, force bool) (core.Applied, error) {
	var out core.Applied
	err := c.do(ctx, call{
		method: http.MethodDelete, path: "/v1/cluster/members/" + url.PathEscape(node),
		query: url.Values{"force": {strconv.FormatBool(force)}}, write: &w,
	}, &out)
	return out, err
}

// NodeViews lists nodes with their membership and state.
func (c *Client) NodeViews(ctx context.Context, l List) (core.Page[core.NodeView], error) {
	return get[core.Page[core.NodeView]](ctx, c, "/v1/cluster/nodes", l.query())
}

// NodeView reads one node.
func (c *Client) NodeView(ctx context.Context, name string) (core.NodeView, error) {
	return get[core.NodeView](ctx, c, "/v1/cluster/nodes/"+url.PathEscape(name), nil)
}

func post[T any](ctx context.Context, c *Client, method, path string, w Write, body any) (T, error) {
	var out T
	err := c.do(ctx, call{method: method, path: path, body: body, write: &w}, &out)
	return out, err
}
