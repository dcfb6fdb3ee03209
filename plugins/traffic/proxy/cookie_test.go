package proxy_test

import (
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

func TestCookies(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		named := func(name string) string {
			return backend(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Cache-Control", "max-age=60")
				_, _ = io.WriteString(w, name)
			})
		}
		get := func(field, value string) (string, http.Header) {
			req, _ := http.NewRequest(http.MethodGet, r.url("/"), nil)
			req.Header.Set(field, value)
			resp, err := c.Do(req)
			return text(t, resp, err), resp.Header
		}
		blue, green := pool(1, named("blue")), pool(2, named("green"))
		green.Weight, green.Preview = 0, true
		r.apply(blue, green)
		for value, want := range map[string]string{"2": "green", "next": "green", "3": "blue", "-1": "blue", "": "blue"} {
			if got, _ := get("Cookie", "a=b; "+sdk.PreviewHeader+"="+value); got != want {
				t.Errorf("the preview cookie %q leads to %q, want %q", value, got, want)
			}
		}
		r.apply(blue)
		if got, _ := get(sdk.PreviewHeader, "next"); got != "blue" {
			t.Errorf("without a preview, next leads to %q", got)
		}

		r.route.Sticky = &sdk.Sticky{Revision: 2, MaxAge: time.Hour}
		r.apply(blue, green)
		for cookie, want := range map[string][]string{
			"a=b": {"max-age=60", "private"}, sdk.ClientCookie + "=12345": {"max-age=60"},
		} {
			if _, header := get("Cookie", cookie); !slices.Equal(header.Values("Cache-Control"), want) {
				t.Errorf("with the cookie %s the answer has %v, want Cache-Control %q", cookie, header, want)
			}
		}
	})
}
