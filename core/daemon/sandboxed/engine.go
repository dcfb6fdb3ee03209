package sandboxed

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/platform/unsaved"
)

const (
	// engineSocket is the driver's default. The sandbox has its own /run.
	engineSocket = "/var/run/docker.sock"
	engineLimit  = 3 * time.Minute // for its start
)

// startEngine starts a private dockerd with some networks. It ignores the configuration of the machine's.
func startEngine(ctx context.Context, dir string, networks []string) error {
	const config = runDir + "/dockerd.json"
	if err := os.WriteFile(config, []byte("{}"), 0o600); err != nil {
		return err
	}

	cmd := exec.Command("dockerd", "--config-file", config, "--data-root", filepath.Join(dir, "docker"),
		"--exec-opt", "native.cgroupdriver=cgroupfs", "--log-level", "warn")
	answers := func(ctx context.Context) bool { return askEngine(ctx, http.MethodGet, "/_ping", "") == nil }
	if err := startBackend(ctx, dir, cmd, answers); err != nil {
		return err
	}

	for _, name := range slices.Compact(slices.Sorted(slices.Values(networks))) {
		if slices.Contains(unsaved.BuiltInNetworks, name) {
			continue
		}
		if err := askEngine(ctx, http.MethodPost, "/networks/create", fmt.Sprintf(`{"Name":%q}`, name)); err != nil {
			return fmt.Errorf("create the network %s: %w", name, err)
		}
	}
	return nil
}

// startBackend starts a daemon with a log in dir, and waits until it answers.
func startBackend(ctx context.Context, dir string, cmd *exec.Cmd, answers func(context.Context) bool) error {
	name := cmd.Args[0]
	log, err := os.Create(filepath.Join(dir, name+".log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own

	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, engineLimit)
	defer cancel()
	go func() {
		_ = cmd.Wait() // its log says why
		cancel()
	}()
	if until(ctx, func() bool { return answers(ctx) }) != nil {
		text, _ := os.ReadFile(log.Name()) // only shown
		return fmt.Errorf("%s does not start in the sandbox: %s", name, bytes.TrimSpace(text[max(0, len(text)-600):]))
	}
	return nil
}

func askEngine(ctx context.Context, method, path, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://engine"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")

	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", engineSocket)
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()

	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(answer))
	}
	return err
}
