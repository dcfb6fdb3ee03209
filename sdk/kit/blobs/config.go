package blobs

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Blobs returns the blobs of a stored image.
func (s *Store) Blobs(image digest.Digest) Registry {
	return func(blob digest.Digest, _ bool) (io.ReadCloser, error) { return os.Open(s.path(image, blob.Encoded())) }
}

// Config reads the configuration of an image for a platform, without its layers. T is the ImageConfig of OCI, or a type
// with the further fields of Docker.
func Config[T any](r Registry, image digest.Digest, platform ocispec.Platform) (none T, _ error) {
	p := parts{Image: image}
	for at := image; len(p.Manifests) <= maxDepth; {
		data, err := r.readDocument(at, p.Config == "")
		if err != nil {
			return none, err
		}
		var doc document
		if err := json.Unmarshal(data, &doc); err != nil {
			return none, refuse("a manifest or config of the image is not valid JSON: %w", err)
		}

		if doc.RootFS.Type != "" {
			var config struct{ Config T }
			err := json.Unmarshal(data, &config)
			return config.Config, err
		}
		at, err = p.descend(at, &doc, platform)
		if err != nil {
			return none, err
		}
	}
	return none, refuse("the image has more than %d nested manifests", maxDepth)
}

// readDocument reads and verifies an index, a manifest or a config.
func (r Registry) readDocument(blob digest.Digest, isManifest bool) ([]byte, error) {
	if !isValid(blob) {
		return nil, refuse("the image names %.80q, which is not a SHA-256 digest", blob)
	}
	content, err := r(blob, isManifest)
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }() // only read

	data, err := io.ReadAll(io.LimitReader(content, maxDocument))
	if err == nil && digest.FromBytes(data) != blob {
		return nil, fmt.Errorf("the content of %s has another digest, or more than %d MiB", blob, maxDocument>>20)
	}
	return data, err
}
