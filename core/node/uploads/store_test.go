package uploads

import (
	"os"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestOnlyCompleteUploadsAreJoined(t *testing.T) {
	s, err := Open(t.TempDir(), 2*minCharge)
	want := func(what string, err error, code core.Code) {
		t.Helper()
		if core.CodeOf(err) != code {
			t.Fatalf("%s: %v, want code %q", what, err, code)
		}
	}
	want("open", err, "")
	piece := core.DigestBytes([]byte("ab"))
	list := []byte(piece + "\n" + piece)
	join := func(service, name string) error {
		return s.Join(t.Context(), service, &core.Upload{Name: name, List: core.DigestBytes(list)}, func(path string) error {
			data, err := os.ReadFile(path)
			if string(data) != "abab" {
				t.Errorf("the file has %q", data)
			}
			return err
		})
	}
	want("list", s.Put("web", core.DigestBytes(list), list), "")
	want("damaged on the way", s.Put("web", piece, []byte("a")), core.CodeInvalid)
	want("cut off", join("web", "app"), core.CodeNotFound)
	want("piece", s.Put("web", piece, []byte("ab")), "")
	want("complete", join("web", "app"), "")
	want("another service", join("api", "app"), core.CodeNotFound)
	want("a path as name", join("web", "../app"), core.CodeInvalid)
	want("over the limit", s.Put("api", piece, []byte("ab")), core.CodeTooLarge)
	path, _ := s.path("web", piece)
	want("damage", os.WriteFile(path, nil, 0o600), "")
	want("damaged on disk", join("web", "app"), core.CodeNotFound)
}
