package dockertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// StartNewest starts the newest engine that Debian has, with the containerd image store and the settings of
// StartSparing.
func StartNewest(ctx context.Context, options ...string) (*Engine, error) {
	if os.Geteuid() != 0 {
		return nil, ErrNotRoot
	}
	programs, err := newestPrograms()
	if err != nil {
		return nil, err
	}
	return start(ctx, &Engine{
		options: append([]string{"--feature", "containerd-snapshotter=true"}, options...),
		env:     append([]string{"PATH=" + programs + ":" + os.Getenv("PATH")}, sparing...),
		offline: true,
	})
}

// NewestClient puts buildx into an empty folder for Docker's settings. It returns the variables with which the command
// docker is the newest client that Debian has, with those settings.
func NewestClient(settings string) (env []string, _ error) {
	programs, err := newestPrograms()
	if err != nil {
		return nil, err
	}

	plugins := filepath.Join(settings, "cli-plugins")
	if err := os.Mkdir(plugins, 0o700); err != nil {
		return nil, err
	}
	err = os.Symlink(filepath.Join(programs, "docker-buildx"), filepath.Join(plugins, "docker-buildx"))
	return []string{"DOCKER_CONFIG=" + settings, "PATH=" + programs + ":" + os.Getenv("PATH")}, err
}

// newestPrograms returns the folder with the programs of the newest engine.
var newestPrograms = sync.OnceValues(func() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	install := exec.Command(filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), ".ci", "docker"))
	install.Stderr = os.Stderr
	folder, err := install.Output()
	if err != nil {
		return "", fmt.Errorf("install the newest engine: %w", err)
	}
	return strings.TrimSpace(string(folder)), nil
})

// goOffline gives the engine a proxy that refuses every request, except for those to the registries of tests. The
// driver uses the engine's proxy. With the containerd store it asks Docker Hub about local images, and a test must not.
func (e *Engine) goOffline() error {
	listener, err := net.Listen("tcp", e.Gateway+":0")
	if err != nil {
		return err
	}
	e.proxy = &http.Server{
		ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "tests are offline", http.StatusBadGateway)
		}),
	}
	go func() { _ = e.proxy.Serve(listener) }() // until Stop
	address := "http://" + listener.Addr().String()
	e.options = append(e.options, "--http-proxy", address, "--https-proxy", address, "--no-proxy", subnet)
	return nil
}

// RemoveBlob removes a blob from the containerd store of an engine of StartNewest. Images that have it stay.
func (e *Engine) RemoveBlob(ctx context.Context, digest string) error {
	programs, err := newestPrograms()
	if err != nil {
		return err
	}
	socket := filepath.Join(e.Dir, "exec", "containerd", "containerd.sock")
	return run(ctx, filepath.Join(programs, "ctr"), "--address", socket, "--namespace", "moby", "content",
		"remove", digest)
}
