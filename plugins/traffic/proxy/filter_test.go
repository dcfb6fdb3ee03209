package proxy_test

import (
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The conformance suite checks the filters with GET in HTTP/1.1. These tests add HTTP/2, bodies and upgrades.

func TestFiltersWithBodies(t *testing.T) {
	t.Parallel()
	r, sent := newRig(t), strings.Repeat("a line of the request\n", 20000)
	r.route.Filters = &sdk.Filters{
		Compress: true, StripPrefix: "/api", Redirects: []sdk.Redirect{{Path: "/old", To: "/api", Status: 308}},
		ForwardAuth: &sdk.ForwardAuth{URL: "http://" + backend(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Set-Cookie", "session=renewed")
		})},
	}
	r.serve(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("ETag", `"1"`)
		_, _ = io.WriteString(w, req.URL.Path+string(body))
	})
	for _, c := range gzipClients(t) {
		for range 2 { // the connection stays usable
			resp, err := c.Post(r.url("/old/x"), "text/plain", strings.NewReader(sent))
			got := text(t, resp, err)
			if got != "/x"+sent || !resp.Uncompressed || resp.Header.Get("ETag") != `W/"1"` || len(resp.Cookies()) != 1 {
				t.Errorf("%s: %.30q, compressed: %t, %v", resp.Proto, got, resp.Uncompressed, resp.Header)
			}
		}
	}
}

func gzipClients(t *testing.T) []*http.Client {
	clients := []*http.Client{client(t), h2client(t)}
	for _, c := range clients {
		c.Transport.(*http.Transport).DisableCompression, c.CheckRedirect = false, nil
	}
	return clients
}

func TestCompressedStreamIsNeitherDelayedNorCompleted(t *testing.T) {
	t.Parallel()
	r, crash := newRig(t), make(chan struct{}, 1)
	r.route.Filters = &sdk.Filters{Compress: true}
	r.serve(func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, "first")
		w.(http.Flusher).Flush()
		select {
		case <-crash:
		case <-req.Context().Done():
		}
		panic(http.ErrAbortHandler)
	})
	for _, c := range gzipClients(t) {
		resp, err := c.Get(r.url("/"))
		if err == nil {
			_, err = io.ReadFull(resp.Body, make([]byte, len("first")))
		}
		if err != nil || !resp.Uncompressed {
			t.Fatalf("%+v, %v", resp, err)
		}
		crash <- struct{}{}
		_, err = io.ReadAll(resp.Body)
		if err == nil {
			t.Errorf("%s: a broken answer looks complete", resp.Proto)
		}
	}
}

func TestFiltersInUpgradesAndTheStateFile(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	wantFormat := func(format string) {
		data, err := os.ReadFile(filepath.Join(r.dir, "state.json"))
		if !strings.Contains(strings.ReplaceAll(string(data), " ", ""), `"format":`+format) {
			t.Errorf("the state is %s (%v), want format %s", data, err, format)
		}
	}
	r.upgrade()
	r.route.Filters = &sdk.Filters{Compress: true, ResponseHeaders: map[string]string{"X-A": "b"}}
	r.apply(pool(1, echoSocket(t, "blue")))
	wantFormat("2")
	ws, idle := r.socket(), client(t)
	resp, err := idle.Get(r.url("/"))
	_ = text(t, resp, err)
	r.upgrade()
	r.route.Filters = &sdk.Filters{Maintenance: true, Pages: sdk.Pages{Maintenance: "soon"}}
	r.apply(r.route.Pools...)
	say(t, ws, "blue", "still open")
	resp, err = idle.Get(r.url("/"))
	if text(t, resp, err) != "soon" {
		t.Errorf("the previous process answers %s", resp.Status)
	}
	r.route.Filters = nil
	r.apply()
	wantFormat("1")
}

func TestAuthServerBehindARoute(t *testing.T) {
	t.Parallel()
	r, auth := newRig(t), newRig(t)
	auth.driver, auth.route.ID = r.driver, "auth"
	auth.serve(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Mark", req.Header.Get("Instar-Forward-Auth"))
		w.WriteHeader(http.StatusUnauthorized)
		for _, name := range []string{"Method", "Host", "Uri", "For"} {
			_, _ = io.WriteString(w, req.Header.Get("X-Forwarded-"+name)+" ")
		}
	})
	r.route.Filters = &sdk.Filters{ForwardAuth: &sdk.ForwardAuth{URL: auth.url("/")}}
	r.apply()

	resp, err := client(t).Post(r.url("/page?a"), "text/plain", http.NoBody)
	if got, want := text(t, resp, err), "POST "+r.route.Listen+" /page?a 127.0.0.1 "; got != want {
		t.Errorf("the server learns %q, want %q", got, want)
	}

	got := auth.raw("GET / HTTP/1.0\r\nX-Forwarded-Uri: /chosen\r\nInstar-Forward-Auth: " + resp.Header.Get("Mark") +
		"\r\n\r\n")
	if strings.Contains(got, "/chosen") || !strings.Contains(got, "401") {
		t.Errorf("a client that knows the mark gets %q", got)
	}
}

func TestHeldRequestMeetsNewGuard(t *testing.T) {
	t.Parallel()
	for _, c := range []*http.Client{client(t), h2client(t)} {
		for _, test := range []struct {
			id, path, network string
			want              int
		}{
			{"web", "", "10.0.0.0/8", 403},
			{"admin", "/admin", "10.0.0.0/8", 403},
			{"web", "", "127.0.0.0/8", 200},
			{"admin", "/admin", "127.0.0.0/8", 200},
		} {
			r, status := newRig(t), make(chan int, 1)
			r.serve(func(http.ResponseWriter, *http.Request) {})
			if err := r.driver.Hold(t.Context(), "web", sdk.HoldLimits{Timeout: r.route.Drain}); err != nil {
				t.Fatal(err)
			}
			go func() {
				defer close(status)
				if resp, err := c.Post(r.url("/admin"), "text/plain", strings.NewReader("body")); err == nil {
					_ = resp.Body.Close()
					status <- resp.StatusCode
				}
			}()
			waittest.Until(t, "the request is held", func() bool { return r.observe().Held == 1 })

			r.route.ID, r.route.Path = test.id, test.path
			r.route.Filters = &sdk.Filters{Allow: []netip.Prefix{netip.MustParsePrefix(test.network)}}
			r.apply(r.route.Pools...)
			if err := r.driver.Release(t.Context(), "web"); err != nil {
				t.Fatal(err)
			}
			if got := <-status; got != test.want {
				t.Errorf("%+v: status %d", test, got)
			}
		}
	}
}
