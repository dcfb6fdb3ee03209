package image_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestDamagedDiskStaysUntilItIsReplaced(t *testing.T) {
	for _, from := range []string{"its source", "another node", "an operator"} {
		t.Run(from, func(t *testing.T) {
			s := newStore(t)
			a := must(s.Resolve(t.Context(), sdk.Artifact{Source: writeFile(t, disk)}))
			path := must(s.Open(a.Digest)).Disk
			var whole, partial bytes.Buffer
			check(s.Export(a.Digest, &whole))

			check(os.Rename(writeFile(t, disk[:4096]), path))
			wantError(t, s.Export(a.Digest, io.Discard), sdk.CodeNotFound, "damaged")
			wantError(t, s.Export(a.Digest, &partial), sdk.CodeNotFound, "damaged")
			if partial.Len() > 0 {
				t.Errorf("the second export has written %d bytes of a damaged disk", partial.Len())
			}

			// Neither a lost source nor a copy that is cut off costs the only disk.
			check(os.Rename(a.Source, a.Source+".away"))
			check(s.Fetch(t.Context(), a, nil))
			if s.Import(t.Context(), a.Digest, bytes.NewReader(whole.Bytes()[:2048])) == nil {
				t.Error("a part of an export was imported")
			}
			if got := must(os.ReadFile(path)); !bytes.Equal(got, disk[:4096]) {
				t.Fatal("the damaged disk has changed")
			}

			switch from {
			case "its source":
				check(os.Rename(a.Source+".away", a.Source))
				check(s.Fetch(t.Context(), a, nil))
			case "another node":
				check(s.Import(t.Context(), a.Digest, &whole))
			default:
				check(os.Rename(a.Source+".away", path))
			}
			check(s.Export(a.Digest, io.Discard))
			if left := must(filepath.Glob(s.Dir + "/*/d*")); len(left) != 1 || !bytes.Equal(must(os.ReadFile(path)), disk) {
				t.Errorf("want only the whole disk, got %q", left)
			}
		})
	}
}
