package artifact

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Export writes the original bytes of an artifact. So they are always the same, and the receiver can verify the digest.
func (s *Store) Export(ctx context.Context, digest string, w io.Writer) error {
	if err := CheckDigest(digest); err != nil {
		return err
	}
	blob, err := os.Open(s.blob(digest))
	if errors.Is(err, fs.ErrNotExist) {
		return sdk.NotFound("artifact %s is not in the store of this node", digest)
	}
	if err != nil {
		return err
	}
	defer func() { _ = blob.Close() }() // only read
	size, err := rewind(blob)
	if err != nil {
		return err
	}
	sum := newSum()
	content := io.NewSectionReader(blob, 0, size)
	if err := copyLimited(ctx, io.MultiWriter(w, sum), content, size, Limits{Bytes: size}, nil); err != nil {
		return err
	}
	return s.checkBlob(digest, sum.digest())
}

// Import stores the output of Export and unpacks it. The same limits and checks apply as for every other source,
// including the digest.
func (s *Store) Import(ctx context.Context, digest string, r io.Reader) (err error) {
	defer func() { err = durable.Explain(err, s.dir) }()
	if err := CheckDigest(digest); err != nil {
		return err
	}
	if !exists(s.blob(digest)) {
		if _, err := s.copyIn(ctx, "the imported artifact", imported{from: r, limits: s.currentLimits()}, digest,
			nil); err != nil {
			return err
		}
	}
	_, err = s.Tree(ctx, Ref{Digest: digest}, nil)
	return err
}

// imported is the source of an imported artifact.
type imported struct {
	from   io.Reader
	limits Limits
}

func (i imported) isLocal() bool { return false }

func (i imported) stream(ctx context.Context, w io.Writer, progress Progress) error {
	return copyLimited(ctx, w, i.from, 0, i.limits, progress)
}
