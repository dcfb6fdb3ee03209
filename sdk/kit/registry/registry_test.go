package registry_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote/auth"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// standIn is a registry without a network. Its answers follow these pages:
//
//	https://github.com/opencontainers/distribution-spec/blob/main/spec.md
//	https://github.com/distribution/distribution/blob/main/docs/content/spec/auth/token.md
//	https://github.com/docker/docs/blob/main/content/manuals/docker-hub/usage/_index.md
type standIn http.HandlerFunc

func (s standIn) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s(w, r)
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func open(t *testing.T, s standIn) *registry.Repository {
	t.Helper()
	r, err := registry.Open("docker.io/library/web", registry.Options{
		Transport: s, LoginHint: "set registry_config",
		Credential: auth.StaticCredential("docker.io", auth.Credential{Username: "user", Password: "sesame"}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

const manifest = `{"schemaVersion": 2}`

func TestResolveSendsGetOnlyWithoutADigest(t *testing.T) {
	for header, want := range map[digest.Digest]string{digest.FromString(manifest): "HEAD ", "": "HEAD GET "} {
		methods := ""
		found, err := open(t, func(w http.ResponseWriter, r *http.Request) {
			methods += r.Method + " "
			w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
			if r.Method == http.MethodHead { // GET is answered in chunks
				w.Header().Set("Content-Length", strconv.Itoa(len(manifest)))
			}
			w.Header().Set("Docker-Content-Digest", header.String())
			fmt.Fprint(w, manifest)
		}).Resolve(t.Context(), "1")

		if err != nil || found.Digest != digest.FromString(manifest) || methods != want {
			t.Errorf("with the header %q: %s, %v after %s", header, found.Digest, err, methods)
		}
	}
}

func TestAnswersBecomeErrors(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		code       sdk.Code
		requests   int
		pause      time.Duration
		says       string
	}{
		{400, "", sdk.CodeInvalidConfig, 1, 0, "400"},
		{401, "", sdk.CodeInvalidConfig, 1, 0, "registry_config"},
		{403, "", sdk.CodeInvalidConfig, 1, 0, "registry_config"},
		{404, "", sdk.CodeNotFound, 1, 0, "web:1"},
		{429, "", sdk.CodeUnavailable, 4, 0, "100 pulls in 6 hours"},
		{429, "21600", sdk.CodeUnavailable, 1, time.Minute, "registry_config"},
		{503, "Sat, 01 Jan 2000 00:00:30 GMT", sdk.CodeUnavailable, 1, 30 * time.Second, "503"},
		{502, "-1", sdk.CodeUnavailable, 4, 0, "502"},
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			r := open(t, func(w http.ResponseWriter, _ *http.Request) {
				requests++
				w.Header().Set("Retry-After", c.retryAfter)
				w.WriteHeader(c.status)
			})
			_, err := r.Resolve(t.Context(), "1")

			e, _ := errors.AsType[*sdk.Error](r.Explain("web:1", err))
			isRight := e.Code == c.code && e.RetryAfter == c.pause && strings.Contains(e.Message, c.says)
			if !isRight || requests != c.requests {
				t.Errorf("%+v: %#v after %d requests", c, e, requests)
			}
		})
	}
}

func TestPagesShareATokenAndOutlastALimit(t *testing.T) {
	const realm = "192.0.2.1" // the library would look up a name in the real DNS
	synctest.Test(t, func(t *testing.T) {
		tokens, opens := 0, time.Now().Add(4*time.Second)
		tags, err := open(t, func(w http.ResponseWriter, r *http.Request) {
			_, password, _ := r.BasicAuth()
			switch {
			case r.URL.Host == realm && password == "sesame":
				tokens++
				fmt.Fprint(w, `{"token": "good"}`)
			case r.Header.Get("Authorization") != "Bearer good":
				w.Header().Set("WWW-Authenticate",
					`Bearer realm="https://`+realm+`/token",service="hub",scope="repository:library/web:pull"`)
				w.WriteHeader(http.StatusUnauthorized)
			case r.FormValue("last") == "":
				w.Header().Set("Link", `</v2/library/web/tags/list?n=2&last=2>; rel="next"`)
				fmt.Fprint(w, `{"tags": ["1", "2"]}`)
			case time.Now().Before(opens):
				w.Header().Set("Retry-After", "4")
				w.WriteHeader(http.StatusTooManyRequests)
			default:
				fmt.Fprint(w, `{"tags": ["3"]}`)
			}
		}).Versions(t.Context())

		if err != nil || !slices.Equal(tags, []string{"1", "2", "3"}) || tokens != 1 {
			t.Errorf("%q, %v with %d tokens", tags, err, tokens)
		}
	})
}

func TestEndlessPagesAreAnError(t *testing.T) {
	for _, page := range []string{"", strings.Repeat(`"a",`, 999) + `"a"`} {
		tags, err := open(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Link", `</v2/library/web/tags/list?last=a>; rel="next"`)
			fmt.Fprintf(w, `{"tags": [%s]}`, page)
		}).Versions(t.Context())

		if sdk.CodeOf(err) != sdk.CodeInvalidConfig || tags != nil {
			t.Errorf("%d tags, %v", len(tags), err)
		}
	}
}
