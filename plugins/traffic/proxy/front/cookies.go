package front

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// nextPreview is the value of the preview header or cookie that is valid for all services and rollouts.
const nextPreview = "next"

// cookieCaching is added to answers that set the cookie. Else a shared cache could give all its clients the same number
// (RFC 9111, 7.3).
const cookieCaching = "private"

// askPreview adds the preview header of a request to a claim, and reports whether its value is valid.
func askPreview(ask *route.ClaimOptions, header []byte) bool {
	switch {
	case header == nil:
		return true
	case string(header) == nextPreview:
		ask.Tester = route.NextRevision
		return true
	}
	var err error
	ask.Preview, err = strconv.Atoi(string(header))
	return err == nil && ask.Preview > 0
}

// askCookies adds what the cookies of a request say to a claim. A client of a sticky route that has no number gets one,
// in a cookie of the answer.
func (x *exchange) askCookies(ask *route.ClaimOptions, r *http1.Request, options *route.Options) {
	if options.HasPreview && ask.Preview == 0 && ask.Tester == 0 {
		if value := cookieOf(r, sdk.PreviewHeader); value == nextPreview {
			ask.Tester = route.NextRevision
		} else if revision, err := strconv.Atoi(value); err == nil && revision > 0 {
			ask.Tester = revision
		}
	}
	sticky := options.Sticky
	x.cookie = ""
	if sticky == nil || ask.Preview != 0 {
		return
	}
	if ask.Client != 0 {
		return // the request is repeated
	}
	ask.Client, _ = strconv.Atoi(cookieOf(r, sdk.ClientCookie))
	if ask.Client < sdk.FirstClient || ask.Client > sdk.LastClient {
		ask.Client = sdk.FirstClient + rand.IntN(sdk.LastClient-sdk.FirstClient+1) //nolint:gosec // not for security
		x.cookie = fmt.Sprintf("%s=%d; Max-Age=%d; Path=/; HttpOnly; SameSite=Lax",
			sdk.ClientCookie, ask.Client, int(sticky.MaxAge/time.Second))
	}
}

// cookieOf returns the value of a cookie, or "".
func cookieOf(r *http1.Request, name string) string {
	for i := range r.Fields {
		f := &r.Fields[i]
		if f.Kind != http1.KindOther || !http1.EqualFold(f.Name, "cookie") {
			continue
		}
		for cookie := range bytes.SplitSeq(f.Value, []byte(";")) {
			if value, ok := bytes.CutPrefix(bytes.TrimSpace(cookie), []byte(name+"=")); ok {
				return string(value)
			}
		}
	}
	return ""
}
