package daemon_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/credentials"
)

// route is an operation of the OpenAPI document.
type route struct{ id, method, path string }

// caller sends requests for one column of the table.
type caller struct {
	column string
	url    string
	http   *http.Client
	token  string
}

func (c *caller) ask(ctx context.Context, r route, path string) (status int, body string, err error) {
	var data io.Reader = http.NoBody
	if r.method != http.MethodGet {
		data = strings.NewReader("{}")
	}
	req, err := http.NewRequestWithContext(ctx, r.method, c.url+path, data)
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer), err
}

// callers are the columns of the table in docs/operation/security.md.
func (n *secureNode) callers(socket string) map[string]*caller {
	n.Helper()
	over := func(dial func(context.Context, string, string) (net.Conn, error), secure bool) *http.Client {
		t := &http.Transport{DialContext: dial}
		if secure {
			t.TLSClientConfig = credentials.Pinned(core.Digest(n.digest), nil)
		}
		n.Cleanup(t.CloseIdleConnections)
		return &http.Client{Transport: t}
	}
	out := map[string]*caller{
		"at the socket": {url: "http://instar", http: over(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		}, false)},
	}
	tcp := over((&net.Dialer{Timeout: limit}).DialContext, true)
	out["no token"] = &caller{url: "https://" + n.address, http: tcp}
	for _, role := range []core.AccessRole{
		core.AccessAdmin, core.AccessOperator, core.AccessDeployer, core.AccessAuditor, core.AccessViewer,
	} {
		request := client.NewToken{Name: "column-" + string(role), Role: role}
		if role == core.AccessDeployer {
			request.Services = []string{"leak"}
		}
		made, err := n.local.CreateToken(n.Context(), client.Write{}, request)
		if err != nil {
			n.Fatal(err)
		}
		out[string(role)] = &caller{url: "https://" + n.address, http: tcp, token: made.Text}
	}
	for column, c := range out {
		c.column = column
	}
	return out
}

// routes returns all operations in the daemon's OpenAPI document.
func routes(t *testing.T, c *caller) []route {
	t.Helper()
	_, text, err := c.ask(t.Context(), route{method: http.MethodGet}, "/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var document struct {
		Paths map[string]map[string]struct {
			ID string `json:"operationId"`
		} `json:"paths"`
	}
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	var all []route
	for path, methods := range document.Paths {
		for method, operation := range methods {
			all = append(all, route{operation.ID, strings.ToUpper(method), path})
		}
	}
	if len(all) < 50 {
		t.Fatalf("the document has %d operations only", len(all))
	}
	return all
}

// documented reads the table of docs/operation/security.md: the columns that may use each operation.
func documented(t *testing.T) map[string][]string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", "docs", "operation", "security.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(data), ": begin -->")
	table, _, _ = strings.Cut(table, "<!-- generated: end")
	var columns []string
	out := map[string][]string{}
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		if len(cells) < 3 || strings.HasPrefix(cells[0], "---") {
			continue
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if columns == nil {
			columns = cells
			continue
		}
		var may []string
		for i, cell := range cells[:len(cells)-1] {
			if cell == "✓" {
				may = append(may, columns[i])
			}
		}
		for _, operation := range regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(cells[len(cells)-1], -1) {
			out[operation[1]] = may
		}
	}
	return out
}

var parameter = regexp.MustCompile(`\{[a-z_]+\}`)

// The table of docs/operation/security.md matches the daemon, for every operation and every column. A new operation
// needs a line there.
func TestAccessTable(t *testing.T) {
	d := newDir(t)
	n := newSecureNodeIn(d, nil)
	callers := n.callers(filepath.Join(d.path, "instar.sock"))
	all, table := routes(t, callers["admin"]), documented(t)
	for _, r := range all {
		columns, there := table[r.id]
		if !there {
			t.Errorf("%s (%s %s) is not in the table", r.id, r.method, r.path)
			continue
		}
		// An unknown parameter makes the request fail for authorized callers, before it has an effect.
		path := strings.ReplaceAll(r.path, "{service}", "leak") // that of the deployer, whose scope is checked first
		path = parameter.ReplaceAllString(path, "1") + "?not-a-parameter=1"
		for column, c := range callers {
			status, body, err := c.ask(t.Context(), r, path)
			if err != nil {
				t.Fatalf("%s, %s: %v", r.id, column, err)
			}
			refused := status == http.StatusUnauthorized || status == http.StatusForbidden ||
				status == http.StatusTooManyRequests
			if may := slices.Contains(columns, column); may == refused {
				t.Errorf("%s, %s: the table has %v, the daemon answers %d %s", r.id, column, may, status, body)
			}
		}
	}
}
