package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// askByPull pulls an image to get the current digest of its name.
func (t *target) askByPull(ctx context.Context, ref reference.Named) (string, error) {
	name := localName(ref)
	if err := t.pull(ctx, ref, name, nil); err != nil {
		return "", err
	}
	if d, ok := ref.(reference.Digested); ok {
		return d.Digest().String(), nil
	}
	img, err := t.image(ctx, name)
	if err != nil {
		return "", err
	}
	digests := digestsOf(img, ref)
	switch len(digests) {
	case 0:
		return img.ID, nil
	case 1:
		return digests[0], nil
	}
	return t.digestOfTag(ctx, ref, img.ID, digests)
}

// digestsOf returns the digests of an image with a name, in any order.
func digestsOf(img image.InspectResponse, ref reference.Named) []string {
	var digests []string
	for _, r := range img.RepoDigests {
		name, d, _ := strings.Cut(r, "@")
		if named, err := reference.ParseNormalizedNamed(name); err == nil && named.Name() == ref.Name() &&
			digestRE.MatchString(d) && !slices.Contains(digests, d) {
			digests = append(digests, d)
		}
	}
	return digests
}

// digestOfTag returns the image's digest that the registry has for a tag. An image may have several: one of its own
// manifest, and those of lists for several platforms, which all nodes can use. Podman keeps all digests by which it has
// pulled the image, in any order.
func (t *target) digestOfTag(ctx context.Context, ref reference.Named, id string, digests []string) (string, error) {
	auth, err := t.authFor(ctx, ref)
	if err != nil {
		return "", err
	}
	tagged, err := t.libpod(ctx, "manifests/"+ref.String(), auth)
	if err != nil {
		return "", err
	}
	if tagged == nil { // the tag is not a list, or Podman cannot read it with the credentials
		return t.firstDigest(ctx, id)
	}
	for _, d := range digests {
		list, err := t.libpod(ctx, "manifests/"+ref.Name()+"@"+d, auth)
		if err != nil {
			return "", err
		}
		if bytes.Equal(list, tagged) {
			return d, nil
		}
	}
	return t.firstDigest(ctx, id) // the tag has changed since the pull
}

// firstDigest returns the digest by which an image was first pulled.
func (t *target) firstDigest(ctx context.Context, id string) (string, error) {
	answer, err := t.libpod(ctx, "images/"+id, "")
	if err != nil {
		return "", err
	}
	var img struct{ Digest string }
	if err := json.Unmarshal(answer, &img); err != nil || !digestRE.MatchString(img.Digest) {
		return "", sdk.Unavailable(retryAfter, "Podman returns no valid digest of image %s", id)
	}
	return img.Digest, nil
}

// libpod sends a GET request to Podman's own API. It returns nil if Podman refuses.
func (t *target) libpod(ctx context.Context, path, auth string) (answer []byte, err error) {
	err = t.engine.call(ctx, registryTimeout, "ask Podman for "+path, func(ctx context.Context, api *client.Client) error {
		dial := api.Dialer()
		transport := &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://podman/v3.0.0/libpod/"+path+"/json", nil)
		if err != nil {
			return err
		}
		req.Header.Set(registry.AuthHeader, auth)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }() // it was read completely
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode == http.StatusOK {
			answer = body
		}
		return err
	})
	return answer, err
}
