package image

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// manifest is a manifest with layers, or an index with a manifest for each platform.
type manifest struct {
	Layers    []oci.Descriptor `json:"layers"`
	Manifests []oci.Descriptor `json:"manifests"`
}

// readRegistry reads files that were pushed with oras, or a container image with a disk. It returns the digest that the
// registry has for the reference.
func (s Store) readRegistry(ctx context.Context, d *draft, reference string) (string, error) {
	repo, err := s.openRepository(reference)
	if err != nil {
		return "", err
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
		return "", registryError(reference, err)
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

// maxTags is the largest number of tags that are read.
const maxTags = 100_000

// Versions returns the tags of the repository of a source.
func (s Store) Versions(ctx context.Context, source string) (tags []string, err error) {
	if referenceOf(source) == "" {
		return nil, invalid("only an image in a registry has versions")
	}
	repo, err := s.openRepository(referenceOf(source))
	if err != nil {
		return nil, err
	}

	err = repo.Tags(ctx, "", func(page []string) error {
		tags = append(tags, page...)
		if len(tags) > maxTags {
			return fmt.Errorf("it has more than %d tags", maxTags)
		}
		return nil
	})
	if err != nil {
		return nil, registryError(repo.Reference.String(), err)
	}
	return tags, nil
}

func (s Store) openRepository(reference string) (*remote.Repository, error) {
	repo, err := remote.NewRepository(reference)
	if err != nil {
		return nil, invalid("%w (example: registry.example/web:1.2)", err)
	}
	client := &auth.Client{Client: webClient, Cache: auth.NewCache()}
	if s.Credentials != "" {
		store, err := credentials.NewStore(s.Credentials, credentials.StoreOptions{})
		if err != nil {
			return nil, invalid("read the target's registry_config: %w", err)
		}
		client.Credential = credentials.Credential(store)
	}
	repo.Client, repo.PlainHTTP = client, slices.Contains(s.InsecureRegistries, repo.Reference.Registry)
	return repo, nil
}

func fetchManifest(
	ctx context.Context, repo *remote.Repository, reference string,
) (m manifest, checksum string, err error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	found, data, err := oras.FetchBytes(ctx, repo, reference, oras.DefaultFetchBytesOptions)
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	return m, found.Digest.String(), err
}

func readLayer(ctx context.Context, d *draft, repo *remote.Repository, layer oci.Descriptor) error {
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := repo.Fetch(request, layer)
	if err != nil {
		return registryError("a layer of "+repo.Reference.String(), err)
	}
	defer func() { _ = body.Close() }() // read only
	verified := content.NewVerifyReader(download{body, cancel}, layer)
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

func registryError(name string, err error) error {
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case errors.Is(err, errdef.ErrNotFound):
		return statusError(name, http.StatusNotFound)
	case errors.Is(err, auth.ErrBasicCredentialNotFound), answered && answer.StatusCode == http.StatusUnauthorized:
		return invalid("%s: the registry needs valid credentials; %s", name,
			setting.InTarget("registry_config", "/PATH/OF/config.json"))
	case errors.Is(err, http.ErrSchemeMismatch):
		host, _, _ := strings.Cut(name, "/")
		return invalid("%s: the registry has no TLS; %s", name, setting.Allow("insecure_registries", host))
	case answered:
		return statusError(name, answer.StatusCode)
	}
	return sdk.Unavailable(0, "%s: %w", name, err)
}
