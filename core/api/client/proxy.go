package client

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
)

// Proxy returns a handler that forwards each request to the daemon, with the credentials of the client instead of the
// request's. The caller must authenticate the requests.
func (c *Client) Proxy() http.Handler {
	scheme, host, _ := strings.Cut(c.base, "://")
	transport := c.http.Transport
	if c.roster != nil {
		transport = c.roster
	}
	return &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1,
		ErrorLog: log.New(io.Discard, "", 0), // the response shows the error
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = scheme, host, ""
			for _, name := range []string{"Authorization", "Cookie", "Origin"} {
				r.Out.Header.Del(name)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			http.Error(w, c.transportError(r.Context(), call{method: r.Method, path: r.URL.Path},
				err).Error(), http.StatusBadGateway)
		},
	}
}
