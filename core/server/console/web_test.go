package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func call(method, path, etag string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, path, http.NoBody), httptest.NewRecorder()
	r.Header.Set("If-None-Match", etag)
	Handler().ServeHTTP(w, r)
	return w
}

func TestFilesAreServedAndSmall(t *testing.T) {
	total := 0
	err := fs.WalkDir(static, "static", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		w := call(http.MethodGet, Path+strings.TrimPrefix(name, "static/"), "")
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != http.StatusOK || w.Header().Get("Content-Type") == "" ||
			!strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: status %d, headers %v", name, w.Code, w.Header())
		}
		total += w.Body.Len()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if total > 330_000 {
		t.Errorf("the console has %d bytes, more than 330 kB", total)
	}
}

func TestStatuses(t *testing.T) {
	etag := call(http.MethodGet, Path, "").Header().Get("ETag")
	for _, c := range []struct {
		method, path string
		want         int
	}{
		{http.MethodGet, Path, http.StatusNotModified},
		{http.MethodGet, Path + "main.js", http.StatusOK},
		{http.MethodGet, Path + "views/", http.StatusNotFound},
		{http.MethodGet, Path + "missing.js", http.StatusNotFound},
		{http.MethodPost, Path, http.StatusMethodNotAllowed},
	} {
		if got := call(c.method, c.path, etag).Code; got != c.want {
			t.Errorf("%s %s: status %d, want %d", c.method, c.path, got, c.want)
		}
	}
}
