package forge

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// docs.github.com/rest/using-the-rest-api/rate-limits-for-the-rest-api#exceeding-the-rate-limit
func TestSecondaryLimitIsNoWrongToken(t *testing.T) {
	for message, want := range map[string]time.Duration{
		"You have exceeded a secondary rate limit. Please wait a few minutes before you try again.": time.Minute,
		"Resource not accessible by personal access token":                                          0,
	} {
		hub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ratelimit-Remaining", "4000")
			http.Error(w, `{"message":"`+message+`"}`, http.StatusForbidden)
		}))
		t.Cleanup(hub.Close)

		client := Client{Spec: core.ForgeSpec{Kind: core.ForgeGitHub, API: hub.URL, Repository: "a/b"}, HTTP: hub.Client()}
		_, err := client.MergeRequests(t.Context(), "main")
		if answer, is := errors.AsType[*Error](err); !is || answer.RetryAfter != want {
			t.Errorf("%s: %v, want a pause of %s", message, err, want)
		}
	}
}
