package dockertest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/authconfig"
	registryapi "github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// User and Password are the login of a registry with credentials. hash is the bcrypt hash of the password.
const (
	User     = "deployer"
	Password = "a-secret-of-the-test"
	hash     = "$2a$04$.qI7YT/2He6vYscp5WmbbOpCnrP97xgQJyLgrofzTt.mv6RCFggQC"
)

// Registry is an image registry that an engine can reach. It runs docker-registry of the Debian package with that name.
type Registry struct {
	Host  string // "10.213.1.2:34567"
	cmd   *exec.Cmd
	ended chan struct{}
	auth  string
}

const registryConfig = `version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %s}, delete: {enabled: true}}
http: {addr: %q}
`

// StartRegistry starts a registry for an engine. With credentials, it accepts only User.
func (e *Engine) StartRegistry(ctx context.Context, credentials bool) (_ *Registry, err error) {
	dir, err := os.MkdirTemp(e.Dir, "registry-")
	if err != nil {
		return nil, err
	}
	free, err := net.Listen("tcp", e.Gateway+":0")
	if err != nil {
		return nil, err
	}
	r := &Registry{Host: free.Addr().String(), ended: make(chan struct{})}
	if err := free.Close(); err != nil {
		return nil, err
	}
	config := fmt.Sprintf(registryConfig, filepath.Join(dir, "data"), r.Host)
	if credentials {
		users := filepath.Join(dir, "users")
		config += fmt.Sprintf("auth: {htpasswd: {realm: test, path: %s}}\n", users)
		if err := os.WriteFile(users, []byte(User+":"+hash+"\n"), 0o600); err != nil {
			return nil, err
		}
		r.auth, err = authconfig.Encode(registryapi.AuthConfig{Username: User, Password: Password})
		if err != nil {
			return nil, err
		}
	}
	if r.auth == "" {
		// Older engines need this header even without credentials.
		r.auth, err = authconfig.Encode(registryapi.AuthConfig{})
		if err != nil {
			return nil, err
		}
	}
	file := filepath.Join(dir, "config.yml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, err
	}
	r.cmd = exec.Command("docker-registry", "serve", file)
	if err := r.cmd.Start(); err != nil {
		return nil, err
	}
	go func() { _ = r.cmd.Wait(); close(r.ended) }()
	err = r.await(ctx)
	return r, err
}

func (r *Registry) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.Host+"/v2/", nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err == nil {
			return resp.Body.Close()
		}
		select {
		case <-r.ended:
			return errors.New("docker-registry has ended")
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Stop ends the registry. Its data is removed with the engine.
func (r *Registry) Stop() error {
	if err := r.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-r.ended
	return nil
}

// Push pushes an image of the engine to the registry with a name such as "web:1", and returns the full name. It removes
// that name from the engine.
func (r *Registry) Push(ctx context.Context, e *Engine, image, name string) (string, error) {
	full := r.Host + "/" + name
	if _, err := e.API.ImageTag(ctx, client.ImageTagOptions{Source: image, Target: full}); err != nil {
		return "", err
	}
	answer, err := e.API.ImagePush(ctx, full, client.ImagePushOptions{RegistryAuth: r.auth})
	if err != nil {
		return "", err
	}
	said, err := io.ReadAll(answer)
	if err := errors.Join(err, answer.Close()); err != nil {
		return "", err
	}
	if strings.Contains(string(said), `"error"`) {
		return "", fmt.Errorf("push %s: %s", full, said)
	}
	img, err := e.API.ImageInspect(ctx, full)
	if err != nil {
		return "", err
	}
	for _, n := range append(img.RepoTags, img.RepoDigests...) {
		if strings.HasPrefix(n, r.Host+"/") {
			// The engine removes the digest with the last tag.
			if _, err := e.API.ImageRemove(ctx, n, client.ImageRemoveOptions{}); err != nil && !cerrdefs.IsNotFound(err) {
				return "", err
			}
		}
	}
	return full, nil
}

// PushIndex pushes a manifest list, as images for several platforms have. entries are names such as "web:1" by
// architecture. It returns the full name and the digest of the list.
func (r *Registry) PushIndex(
	ctx context.Context, name string, entries map[string]string,
) (full, digest string, err error) {
	type platform struct {
		Architecture string `json:"architecture"`
		OS           string `json:"os"`
	}
	type manifest struct {
		MediaType string   `json:"mediaType"`
		Size      int64    `json:"size"`
		Digest    string   `json:"digest"`
		Platform  platform `json:"platform"`
	}
	const one = "application/vnd.docker.distribution.manifest.v2+json"
	const list = "application/vnd.docker.distribution.manifest.list.v2+json"
	var manifests []manifest
	for architecture, entry := range entries {
		found, err := r.manifest(ctx, http.MethodHead, entry, one+", "+ocispec.MediaTypeImageManifest, nil)
		if err != nil {
			return "", "", err
		}
		manifests = append(manifests, manifest{found.mediaType, found.size, found.digest, platform{architecture, "linux"}})
	}
	body, err := json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": list, "manifests": manifests})
	if err != nil {
		return "", "", err
	}
	index, err := r.manifest(ctx, http.MethodPut, name, list, body)
	if err != nil {
		return "", "", err
	}
	return r.Host + "/" + name, index.digest, nil
}

const digestHeader = "Docker-Content-Digest"

// stored has the size, digest and type of a manifest in a registry.
type stored struct {
	size      int64
	digest    string
	mediaType string
}

// manifest makes a request for the manifest of a name such as "web:1".
func (r *Registry) manifest(
	ctx context.Context, method, name, mediaType string, body []byte,
) (found stored, err error) {
	repository, tag, _ := strings.Cut(name, ":")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+r.Host+"/v2/"+repository+"/manifests/"+tag,
		bytes.NewReader(body))
	if err != nil {
		return found, err
	}
	req.SetBasicAuth(User, Password) // which an open registry does not look at
	req.Header.Set("Accept", mediaType)
	req.Header.Set("Content-Type", mediaType)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return found, err
	}
	said, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return found, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return found, fmt.Errorf("%s %s: %s: %s", method, name, resp.Status, said)
	}
	return stored{resp.ContentLength, resp.Header.Get(digestHeader), resp.Header.Get("Content-Type")}, nil
}
