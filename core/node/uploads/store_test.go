package uploads

import (
	"errors"
	"os"
	"testing"
	"time"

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

func TestPiecesExpire(t *testing.T) {
	for name, c := range map[string]struct {
		age   time.Duration
		limit int64
		stays bool
	}{
		"within a week":           {keepFor - time.Hour, minCharge, true},
		"after a week":            {keepFor + time.Hour, minCharge, false},
		"over the limit":          {2 * activeFor, 1, false},
		"over the limit, but new": {activeFor / 2, 1, true},
	} {
		s, piece := &Store{dir: t.TempDir(), limit: minCharge}, core.DigestBytes([]byte("ab"))
		path, err := s.path("web", piece)
		used := time.Now().Add(-c.age)
		err = errors.Join(err, s.Put("web", piece, []byte("ab")), os.Chtimes(path, used, used), s.collect(c.limit))
		if missing, _ := s.Missing("web", []core.Digest{piece}); err != nil || (len(missing) == 0) != c.stays {
			t.Errorf("%s: %v is missing: %v", name, missing, err)
		}
	}
}

func TestHugeUploadAffectsNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		huge, next int // pieces
		code       core.Code
	}{
		"refused": {30, 15, core.CodeTooLarge}, "given up at the limit": {19, 2, ""},
	} {
		s := &Store{dir: t.TempDir(), limit: 20 * minCharge}
		upload := func(service string, pieces int) (err error) {
			for n := 0; n < pieces && err == nil; n++ {
				err = s.Put(service, core.DigestBytes([]byte{byte(n)}), []byte{byte(n)})
			}
			return err
		}

		before, huge, after := upload("before", 1), upload("huge", c.huge), upload("after", c.next)
		missing, err := s.Missing("before", []core.Digest{core.DigestBytes([]byte{0})})
		if err := errors.Join(before, after, err); err != nil || len(missing) > 0 {
			t.Errorf("%s: the others get %v, and lack %v", name, err, missing)
		}
		if core.CodeOf(huge) != c.code {
			t.Errorf("%s: %v, want code %q", name, huge, c.code)
		}
	}
}
