package compute

import (
	"context"
	"encoding/json"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"
	"oras.land/oras-go/v2/registry/remote/auth"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
	"github.com/instarhq/instar/sdk/kit/setting"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

const registryTimeout = time.Minute

func parseImage(source string) (reference.Named, error) {
	image, err := reference.ParseDockerRef(source)
	if err != nil {
		return nil, sdk.InvalidConfig("artifact.source",
			"%q is not a valid image (example: registry.example.com/shop:1): %w", source, err)
	}
	return image, nil
}

// Resolve implements sdk.Compute. It pins the index of an image for several platforms, so that every node can run it.
func (d *Driver) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	sdk.SourceRuleOf(ctx) // no source is a file, so every rule holds
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	image, err := parseImage(a.Source)
	if err != nil {
		return a, err
	}
	if pinned, ok := image.(reference.Digested); ok {
		a.Digest = pinned.Digest().String() // without the registry, which may admit only the nodes
	} else {
		repository, err := d.openRepository(ctx, image)
		if err != nil {
			return a, err
		}
		found, err := repository.Resolve(ctx, repository.Reference.Reference)
		if err != nil {
			return a, repository.Explain("the image "+a.Source, err)
		}
		a.Digest = found.Digest.String()
	}
	if a.Checksum != "" && !strings.EqualFold(a.Checksum, a.Digest) {
		return a, sdk.InvalidConfig("artifact.checksum", "image %s has the digest %s, not %s", a.Source, a.Digest, a.Checksum)
	}
	return a, nil
}

// ListVersions implements sdk.VersionLister.
func (d *Driver) ListVersions(ctx context.Context, source string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	image, err := parseImage(source)
	if err != nil {
		return nil, err
	}
	repository, err := d.openRepository(ctx, image)
	if err != nil {
		return nil, err
	}
	return repository.Versions(ctx)
}

// Fetch implements sdk.Compute. The kubelet pulls the image when the Pod has a node.
func (d *Driver) Fetch(_ context.Context, a sdk.Artifact, _ func(sdk.FetchProgress)) error {
	d.sources.Store(a.Digest, a.Source)
	_, err := parseImage(a.Source)
	return err
}

// Prune implements sdk.Compute. The kubelet removes unused images itself.
func (d *Driver) Prune(context.Context, []string) (int64, error) {
	t, err := d.target()
	if err != nil {
		return 0, err
	}
	return 0, statedir.PruneDestroyed(t.dir)
}

func (d *Driver) openRepository(ctx context.Context, image reference.Named) (*registry.Repository, error) {
	t, err := d.target()
	if err != nil {
		return nil, err
	}
	credential, err := t.findCredential(ctx, image.Name())
	if err != nil {
		return nil, err
	}
	domain := reference.Domain(image)
	repository, err := registry.Open(image.String(), registry.Options{
		Credential: auth.StaticCredential(domain, credential), LoginHint: setting.Allow("pull_secrets", "SECRET"),
	})
	if err != nil {
		return nil, err
	}

	host := (&url.URL{Host: domain}).Hostname()
	repository.PlainHTTP = host == "localhost" || net.ParseIP(host).IsLoopback() ||
		slices.Contains(t.PlainRegistries, domain)
	return repository, nil
}

// findCredential returns the most specific credential of the pull secrets for an image.
func (t *target) findCredential(ctx context.Context, image string) (found auth.Credential, err error) {
	names := slices.Clone(t.PullSecrets)
	if len(names) == 0 {
		account, err := t.readDefaultAccount(ctx)
		if err != nil {
			return found, err
		}
		for _, secret := range account.ImagePullSecrets {
			names = append(names, secret.Name)
		}
	}
	best := ""
	for _, name := range names {
		secret, err := t.secrets.Get(ctx, name)
		if err != nil {
			return found, err
		}
		logins, ok := parseLogins(secret)
		if !ok && len(t.PullSecrets) > 0 {
			return found, sdk.InvalidConfig("pull_secrets",
				"namespace %s has no valid pull secret %q: create it with `kubectl create secret docker-registry`",
				t.Namespace, name)
		}
		for server, login := range logins {
			if scope := scopeOf(server); len(scope) > len(best) && isInScope(image, scope) {
				best, found = scope, auth.Credential{Username: login.Username, Password: login.Password}
				if len(login.Auth) > 0 {
					found.Username, found.Password, _ = strings.Cut(string(login.Auth), ":")
				}
			}
		}
	}
	return found, nil
}

type login struct {
	Username, Password string
	Auth               []byte
}

// parseLogins returns the entries of a pull secret of either format, by server.
func parseLogins(secret *corev1.Secret) (logins map[string]login, ok bool) {
	if secret == nil {
		return nil, false
	}
	var file struct{ Auths map[string]login }
	ok = json.Unmarshal(secret.Data[corev1.DockerConfigJsonKey], &file) == nil ||
		json.Unmarshal(secret.Data[corev1.DockerConfigKey], &file.Auths) == nil
	return file.Auths, ok
}

// scopeOf turns the server of a login, such as https://index.docker.io/v1/, into a prefix of image names.
func scopeOf(server string) string {
	server = strings.TrimPrefix(strings.TrimPrefix(server, "https://"), "http://")
	host, below, _ := strings.Cut(strings.TrimSuffix(server, "/"), "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	if below == "v1" || below == "v2" {
		below = ""
	}
	return path.Join(host, below)
}

func isInScope(image, scope string) bool {
	for ; image != "."; image = path.Dir(image) {
		if matches, _ := path.Match(scope, image); matches || image == scope { // an invalid pattern matches nothing
			return true
		}
	}
	return false
}
