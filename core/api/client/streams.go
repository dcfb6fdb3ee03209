package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Streams lists the streams of the audit log, with their progress.
func (c *Client) Streams(ctx context.Context, list List) (core.Page[core.StreamView], error) {
	return get[core.Page[core.StreamView]](ctx, c, "/v1/audit/streams", list.query())
}

// PutStream creates or changes a stream, which sends the audit log to another system. A new stream begins after the
// given record. An existing one continues where it was.
func (c *Client) PutStream(ctx context.Context, w Write, stream core.Stream, after uint64) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{
		method: http.MethodPut, path: "/v1/audit/streams/" + url.PathEscape(stream.Name),
		query: url.Values{"after": {strconv.FormatUint(after, 10)}}, body: stream, write: &w,
	}, &out)
	return out, err
}

// DeleteStream deletes a stream. The records that it has sent stay at the receiver.
func (c *Client) DeleteStream(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, "/v1/audit/streams/"+url.PathEscape(name), w, nil)
}
