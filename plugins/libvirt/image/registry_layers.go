package image

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk/kit/registry"
)

// finding is what the names in a layer say about its image.
type finding int

const (
	foundNothing finding = iota
	foundPart            // a name such as initrd.img, which a system may have, too
	foundDisk            // a file in /disk
	foundSystem
)

// isSystem reports whether a container image is the root file system of the guest. Otherwise it only carries a disk or
// a kernel. That may be on top of a base image, so the highest layer with a clear finding decides.
func isSystem(ctx context.Context, repo *registry.Repository, m *manifest, limit int64) (bool, error) {
	configs := []string{oci.MediaTypeImageConfig, "application/vnd.docker.container.image.v1+json"}
	isFile := func(layer oci.Descriptor) bool { return layer.Annotations[oci.AnnotationTitle] != "" }
	if !slices.Contains(configs, m.Config.MediaType) || slices.ContainsFunc(m.Layers, isFile) {
		return false, nil
	}

	all, budget := foundNothing, &draft{limit: limit}
	for _, layer := range slices.Backward(m.Layers) {
		found, err := examineLayer(ctx, repo, layer, budget)
		if err != nil || found >= foundDisk {
			return found == foundSystem, err
		}
		all = max(all, found)
	}
	return all == foundNothing, nil
}

// examineLayer reads a layer up to its first clear finding.
func examineLayer(
	ctx context.Context, repo *registry.Repository, layer oci.Descriptor, budget *draft,
) (finding, error) {
	body, err := openBlob(ctx, repo, layer.Digest, false)
	if err != nil {
		return foundNothing, err
	}
	defer func() { _ = body.Close() }() // read only
	plain, err := decompress(bufio.NewReader(body))
	if err != nil {
		return foundNothing, readError(err)
	}
	defer func() { _ = plain.Close() }() // read only

	found := foundNothing
	for archive := tar.NewReader(budget.counted(plain)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return found, nil
		}
		if err != nil {
			return found, readError(err)
		}

		switch name := path.Join("/", header.Name); {
		case header.Typeflag == tar.TypeDir:
		case path.Dir(name) == "/disk":
			return foundDisk, nil
		case name == "/etc/passwd", name == "/etc/os-release", strings.Contains(name, "/lib/systemd/"):
			return foundSystem, nil
		case partOf(name) != "":
			found = foundPart
		}
	}
}

// pull stores a container image. It downloads only the layers that the node lacks.
func (d *draft) pull(ctx context.Context, repo *registry.Repository, image digest.Digest) error {
	open := func(blob digest.Digest, isManifest bool) (io.ReadCloser, error) {
		body, err := openBlob(ctx, repo, blob, isManifest)
		if err != nil {
			return nil, err
		}
		body.Reader = d.counted(body.Reader)
		return body, nil
	}
	return d.addLayers(func() (digest.Digest, error) { return image, d.layers.Download(ctx, image, open, platform) })
}

// response is the content of a blob in a registry.
type response struct {
	io.Reader
	io.Closer
}

func openBlob(ctx context.Context, repo *registry.Repository, blob digest.Digest, isManifest bool) (*response, error) {
	fetch := repo.Blobs().FetchReference
	if isManifest {
		fetch = repo.FetchReference
	}

	_, body, err := fetch(ctx, blob.String())
	if err != nil {
		return nil, registryError(repo, "a part of "+repo.Reference.String(), err)
	}
	return &response{download{body}, body}, nil
}
