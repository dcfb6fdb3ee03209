package blobs

import (
	"context"
	"fmt"
	"io"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Registry opens a manifest or another blob of one repository.
type Registry func(blob digest.Digest, isManifest bool) (io.ReadCloser, error)

// Download stores an image of a registry. Like an engine, it does not download the layers that it has.
func (s *Store) Download(ctx context.Context, image digest.Digest, open Registry, platform ocispec.Platform) error {
	_, err := s.add(func(st *stage) (parts, error) {
		return st.walk(image, platform, func(blob digest.Digest, isManifest bool) error {
			if !isManifest && st.share(blob) {
				return nil
			}
			content, err := open(blob, isManifest)
			if err != nil {
				return err
			}
			defer func() { _ = content.Close() }() // only read
			got, err := st.put(ctx, content)
			if err == nil && got != blob {
				return fmt.Errorf("the registry has sent %s for %s", got, blob)
			}
			return err
		})
	})
	return err
}
