package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Bills lists the bills of materials of what services run.
func (c *Client) Bills(ctx context.Context, list List) (core.Page[core.BillView], error) {
	return get[core.Page[core.BillView]](ctx, c, "/v1/bills", list.query())
}

// Bill reads the bill of materials of an artifact. name is a digest, or a service, whose revision is given as well (0:
// the active one).
func (c *Client) Bill(ctx context.Context, name string, revision int) (core.BillContent, error) {
	return get[core.BillContent](ctx, c, "/v1/bills/"+url.PathEscape(name), url.Values{
		"revision": {strconv.Itoa(revision)},
	})
}

// ImportBill uploads a bill of materials in the format of CycloneDX or SPDX, or in syft's JSON.
func (c *Client) ImportBill(
	ctx context.Context, w Write, name string, revision int, file io.Reader,
) (core.Bill, error) {
	var out core.Bill
	document, err := c.upload(ctx, file)
	if err != nil {
		return out, err
	}
	err = c.do(ctx, call{
		method: http.MethodPut, path: "/v1/bills/" + url.PathEscape(name),
		query: url.Values{"revision": {strconv.Itoa(revision)}},
		body:  map[string]any{"document": document.Digest}, write: &w,
	}, &out)
	return out, err
}

// upload sends a file to the node, for the import that follows.
func (c *Client) upload(ctx context.Context, file io.Reader) (core.Document, error) {
	var out core.Document
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/documents", file: file}, &out)
	return out, err
}

// Advisories lists the sets of advisories with their age.
func (c *Client) Advisories(ctx context.Context) (core.AdvisoriesView, error) {
	return get[core.AdvisoriesView](ctx, c, "/v1/advisories", nil)
}

// ImportAdvisories uploads a set of advisories in any supported format. It replaces the set with the same name.
func (c *Client) ImportAdvisories(
	ctx context.Context, w Write, name string, file io.Reader,
) (core.AdvisorySource, error) {
	document, err := c.upload(ctx, file)
	if err != nil {
		return core.AdvisorySource{}, err
	}
	return post[core.AdvisorySource](ctx, c, http.MethodPut, "/v1/advisories/"+url.PathEscape(name), w,
		map[string]any{"document": document.Digest})
}

// FollowAdvisories makes the cluster read advisories from a URL: now, and then once in every interval. With interval 0
// it reads them only now.
func (c *Client) FollowAdvisories(
	ctx context.Context, w Write, name, location string, interval core.Duration,
) (core.AdvisorySource, error) {
	return post[core.AdvisorySource](ctx, c, http.MethodPut, "/v1/advisories/"+url.PathEscape(name), w,
		map[string]any{"location": location, "interval": interval})
}

// RemoveAdvisories deletes a set of advisories.
func (c *Client) RemoveAdvisories(ctx context.Context, w Write, name string) (core.Receipt, error) {
	return post[core.Receipt](ctx, c, http.MethodDelete, "/v1/advisories/"+url.PathEscape(name), w, nil)
}
