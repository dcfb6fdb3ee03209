package image

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/instarhq/instar/sdk/kit/registry"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// manifest is a manifest with layers, or an index with a manifest for each platform.
type manifest struct {
	Config    oci.Descriptor   `json:"config"`
	Layers    []oci.Descriptor `json:"layers"`
	Manifests []oci.Descriptor `json:"manifests"`
}

// readRegistry reads files that were pushed with oras, or a container image. It returns the digest that the registry
// has for the reference.
func (s Store) readRegistry(ctx context.Context, d *draft, reference string) (string, error) {
	repo, err := s.openRepository(reference)
	if err != nil {
		return "", err
	}

	// A container image is pinned by its digest in the registry, wherever its tag points now. Any other digest is that of
	// the files in the source, also in the revisions of a driver that could not boot container images.
	if isDigest(d.wanted) {
		if _, _, err := fetchManifest(ctx, repo, d.wanted); err == nil {
			return d.wanted, d.pull(ctx, repo, digest.Digest(d.wanted))
		}
	}

	m, checksum, err := fetchManifest(ctx, repo, cmp.Or(repo.Reference.Reference, "latest"))
	if err == nil && len(m.Manifests) > 0 {
		n := slices.IndexFunc(m.Manifests, func(m oci.Descriptor) bool {
			return m.Platform == nil || m.Platform.Architecture == "amd64"
		})
		if n < 0 {
			return "", invalid("%s has no image for amd64", reference)
		}
		m, _, err = fetchManifest(ctx, repo, m.Manifests[n].Digest.String())
	}
	if err != nil {
		return "", registryError(repo, reference, err)
	}

	isContainer := checksum == d.wanted
	if d.wanted == "" {
		if s.isWhole(checksum) {
			d.container = digest.Digest(checksum)
			return checksum, nil
		}
		isContainer, err = isSystem(ctx, repo, &m, d.limit)
		if err != nil {
			return "", err
		}
	}
	if isContainer {
		return checksum, d.pull(ctx, repo, digest.Digest(checksum))
	}

	for _, layer := range m.Layers {
		title := layer.Annotations[oci.AnnotationTitle]
		if title != "" && partOf(title) == "" && len(m.Layers) > 1 {
			continue // such as a README
		}
		if err := readLayer(ctx, d, repo, layer); err != nil {
			return "", err
		}
	}
	return checksum, nil
}

// Versions returns the tags of the repository of a source.
func (s Store) Versions(ctx context.Context, source string) (tags []string, err error) {
	if referenceOf(source) == "" {
		return nil, invalid("only an image in a registry has versions")
	}
	repo, err := s.openRepository(referenceOf(source))
	if err != nil {
		return nil, err
	}

	tags, err = repo.Versions(ctx)
	return tags, registryError(repo, source, err)
}

func (s Store) openRepository(reference string) (*registry.Repository, error) {
	o := registry.Options{
		Transport: webTransport, LoginHint: setting.InTarget("registry_config", "/PATH/OF/config.json"),
	}
	if s.Credentials != "" {
		store, err := credentials.NewStore(s.Credentials, credentials.StoreOptions{})
		if err != nil {
			return nil, invalid("read the target's registry_config: %w", err)
		}
		o.Credential = credentials.Credential(store)
	}

	repo, err := registry.Open(reference, o)
	if err != nil {
		return nil, err
	}
	repo.PlainHTTP = slices.Contains(s.InsecureRegistries, repo.Reference.Registry)
	return repo, nil
}

func fetchManifest(
	ctx context.Context, repo *registry.Repository, reference string,
) (m manifest, checksum string, err error) {
	found, data, err := oras.FetchBytes(ctx, repo, reference, oras.DefaultFetchBytesOptions)
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	return m, found.Digest.String(), err
}

func readLayer(ctx context.Context, d *draft, repo *registry.Repository, layer oci.Descriptor) error {
	body, err := repo.Fetch(ctx, layer)
	if err != nil {
		return registryError(repo, "a layer of "+repo.Reference.String(), err)
	}
	defer func() { _ = body.Close() }() // read only
	verified := content.NewVerifyReader(download{body}, layer)
	if part := partOf(layer.Annotations[oci.AnnotationTitle]); part == partKernel || part == partInitramfs {
		err = d.addPart(ctx, part, verified)
	} else {
		err = d.addStream(ctx, verified)
	}
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.Discard, verified); err == nil {
		err = verified.Verify()
	}
	if err != nil {
		return readError(err)
	}
	return nil
}

func registryError(repo *registry.Repository, name string, err error) error {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return invalid("%s: the registry has no TLS; %s", name, setting.Allow("insecure_registries", repo.Reference.Registry))
	}
	return repo.Explain(name, err)
}
