package deploy

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

func archiveOf(t *testing.T, name string, files ...[]byte) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, data := range files {
		if err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))}); err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(data) // it has the declared size
	}
	_ = w.Close()
	return archive.Bytes()
}

// The pieces are the content, whatever that is. New names and a new small file cost nothing of the large files.
func TestPiecesOfAnImage(t *testing.T) {
	layer := make([]byte, 5<<20+17)
	_, _ = rand.NewChaCha8([32]byte{}).Read(layer)
	first := archiveOf(t, "old", []byte("config"), layer, nil)

	known := map[[32]byte]bool{}
	for _, c := range []struct {
		what    string
		content []byte
		mostNew int
	}{
		{"the first version", first, len(first)},
		{"the second version", archiveOf(t, "new", []byte("another config"), []byte("a layer"), layer), 8 << 10},
		{"a cut archive", first[:3<<20], largestPiece},
		{"no archive", layer[:1<<20], 1 << 20},
		{"nothing", nil, 0},
	} {
		var joined []byte
		sent := 0
		err := cutArchive(bytes.NewReader(c.content), func(piece []byte) error {
			if len(piece) > core.MaxPieceBytes {
				t.Errorf("%s: a piece has %d bytes", c.what, len(piece))
			}
			if sum := sha256.Sum256(piece); !known[sum] {
				known[sum], sent = true, sent+len(piece)
			}
			joined = append(joined, piece...)
			return nil
		})
		if err != nil || !slices.Equal(joined, c.content) || sent > c.mostNew {
			t.Errorf("%s: %d of %d bytes, of which %d are new: %v", c.what, len(joined), len(c.content), sent, err)
		}
	}
}
