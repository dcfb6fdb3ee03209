package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/instarhq/instar/core"
)

// Vulnerabilities lists the vulnerabilities in what services run, and the services for which they are not known.
// service and vulnerability filter the list; empty: all. A vulnerability can be given by any of its ids.
func (c *Client) Vulnerabilities(ctx context.Context, service, vulnerability string) (core.Vulnerabilities, error) {
	return get[core.Vulnerabilities](ctx, c, "/v1/vulnerabilities",
		queryOf("service", service, "vulnerability", vulnerability))
}

// Triage lists the decisions about vulnerabilities that have not ended.
func (c *Client) Triage(ctx context.Context, l List) (core.Page[core.Triage], error) {
	return get[core.Page[core.Triage]](ctx, c, "/v1/triage", l.query())
}

// Decide stores a decision about a vulnerability: it is accepted until a time, or does not affect services. The reason
// in w is required.
func (c *Client) Decide(ctx context.Context, w Write, t core.Triage) (core.TriageMade, error) {
	var out core.TriageMade
	body := map[string]any{"vulnerability": t.Vulnerability, "status": t.Status}
	if t.Service != "" {
		body["service"] = t.Service
	}
	if t.Package != "" {
		body["package"] = t.Package
	}
	if !t.Until.IsZero() {
		body["until"] = t.Until
	}
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/triage", body: body, write: &w}, &out)
	return out, err
}

// Reopen ends decisions about a vulnerability: all, or those about one service or package.
func (c *Client) Reopen(ctx context.Context, w Write, vulnerability, service, pkg string) (core.Reopened, error) {
	var out core.Reopened
	path := "/v1/triage/" + url.PathEscape(vulnerability)
	err := c.do(ctx, call{
		method: http.MethodDelete, path: path, query: queryOf("service", service, "package", pkg), write: &w,
	}, &out)
	return out, err
}

// BlockedArtifacts lists the artifacts that were replaced because of vulnerabilities, and must not be deployed again.
func (c *Client) BlockedArtifacts(ctx context.Context, l List) (core.Page[core.BlockedArtifact], error) {
	return get[core.Page[core.BlockedArtifact]](ctx, c, "/v1/blocked-artifacts", l.query())
}

// SetDeadlines sets how soon vulnerabilities must be fixed, by severity.
func (c *Client) SetDeadlines(ctx context.Context, w Write, d core.PatchDeadlines) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{method: http.MethodPut, path: "/v1/patch-deadlines", body: d, write: &w}, &out)
	return out, err
}

// queryOf builds a query from names and values. It leaves out empty values.
func queryOf(pairs ...string) url.Values {
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	return q
}
