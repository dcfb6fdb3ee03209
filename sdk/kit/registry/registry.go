// Package registry is a client of image registries for drivers. oras-go speaks the protocol and gets the tokens. This
// package decides what is repeated, how much is read, and which error of the sdk an answer becomes.
package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// Limits of what is read. Some repositories have a tag for each commit.
const (
	maxTags     = 100_000
	maxPages    = 10_000
	maxManifest = 4 << 20
)

// Options say how a driver reaches a registry.
type Options struct {
	Transport  http.RoundTripper   // nil: that of net/http
	Credential auth.CredentialFunc // nil: anonymous
	// LoginHint says how an operator gives credentials to the target, as package setting writes it.
	LoginHint string
	// Once repeats no request. It is for callers that have another source.
	Once bool
}

// Repository is a repository of a registry. Open one for each call of the driver, and pass its errors to Explain. A
// request fails if the registry sends nothing for silence.Limit.
type Repository struct {
	*remote.Repository
	loginHint string
	retries   *retries
}

// Open returns the repository of a reference such as registry.example/web:1.2. It sends no request.
func Open(reference string, o Options) (*Repository, error) {
	inner, err := remote.NewRepository(reference)
	if err != nil {
		return nil, sdk.InvalidConfig("artifact.source", "%w (example: registry.example/web:1.2)", err)
	}

	r := &Repository{Repository: inner, loginHint: o.LoginHint, retries: &retries{isOff: o.Once}}
	transport := &retry.Transport{
		Base: silence.Transport{Next: o.Transport}, Policy: func() retry.Policy { return r.retries },
	}
	r.Client = &auth.Client{Client: &http.Client{Transport: transport}, Cache: auth.NewCache(), Credential: o.Credential}
	return r, nil
}

// Resolve returns the manifest of a tag or a digest. It sends HEAD, which Docker Hub does not count as a pull, and GET
// only if the registry does not answer that with a digest.
func (r *Repository) Resolve(ctx context.Context, reference string) (ocispec.Descriptor, error) {
	found, err := r.Repository.Resolve(ctx, reference)
	if err == nil || !isUselessHead(err) {
		return found, err
	}
	return r.digestManifest(ctx, reference)
}

func isUselessHead(err error) bool {
	if _, isUnreachable := errors.AsType[*url.Error](err); isUnreachable {
		return false
	}
	status := statusOf(err)
	return status == 0 || status == http.StatusMethodNotAllowed
}

// digestManifest computes the digest of a manifest. oras-go would send HEAD again if the answer to GET has no length,
// so its client reads that answer ahead.
func (r *Repository) digestManifest(ctx context.Context, reference string) (ocispec.Descriptor, error) {
	measured := &remote.Repository{Client: measuring{r.Client}, Reference: r.Reference, PlainHTTP: r.PlainHTTP}
	found, body, err := measured.FetchReference(ctx, reference)
	if err != nil {
		return found, err
	}
	return found, body.Close()
}

// measuring is a client whose answers have a length.
type measuring struct{ remote.Client }

// Do implements remote.Client.
func (m measuring) Do(request *http.Request) (*http.Response, error) {
	answer, err := m.Client.Do(request)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, answer.Body, maxManifest))
	if err := errors.Join(err, answer.Body.Close()); err != nil {
		return nil, fmt.Errorf("read the manifest: %w", err)
	}

	answer.Body, answer.ContentLength = io.NopCloser(bytes.NewReader(data)), int64(len(data))
	return answer, nil
}

// Versions returns the tags of all pages. Its error is explained already.
func (r *Repository) Versions(ctx context.Context) (tags []string, err error) {
	name, pages := r.Reference.Registry+"/"+r.Reference.Repository, 0
	err = r.Tags(ctx, "", func(page []string) error {
		tags = append(tags, page...)
		pages++
		if len(tags) > maxTags || pages > maxPages {
			return sdk.InvalidConfig("artifact.source", "%s has more than %d tags, or %d pages of them", name, maxTags, maxPages)
		}
		return nil
	})
	if err != nil {
		return nil, r.Explain("the tags of "+name, err)
	}
	return tags, nil
}
