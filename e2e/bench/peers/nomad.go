package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// agentConfig makes each host a server and a client. It switches off the probes of clouds and updates.
const agentConfig = `
name                 = "n%d"
data_dir             = %q
bind_addr            = %q
disable_update_check = true
server {
  enabled          = true
  bootstrap_expect = %d
  server_join {
    retry_join     = [%q]
    retry_interval = "1s"
  }
}
client {
  enabled           = true
  network_interface = "eth0"
  options           = { "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" }
}
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
plugin "raw_exec" {
  config { enabled = true }
}
`

type nomad struct {
	program, traefik string
	site             *site
}

func installNomad(ctx context.Context) (*nomad, error) {
	n := &nomad{}
	for name, path := range map[string]*string{"nomad": &n.program, "traefik": &n.traefik} {
		out, err := exec.CommandContext(ctx, ".ci/tool", name).Output()
		if err != nil {
			return nil, fmt.Errorf("install %s with micromamba: %w", name, err)
		}
		*path = strings.TrimSpace(string(out))
	}
	return n, nil
}

func (n *nomad) address() string { return "http://" + n.site.Address(1) + ":4646" }

func (n *nomad) start(ctx context.Context, s *site) error {
	n.site = s
	for i := 1; i <= s.hosts; i++ {
		dir := filepath.Join(s.dir, fmt.Sprint("n", i))
		config := fmt.Appendf(nil, agentConfig, i, dir, s.Address(i), s.hosts, s.Address(1))
		if err := os.WriteFile(dir+".hcl", config, 0o600); err != nil {
			return err
		}
		if err := n.launch(ctx, i, n.program, "agent", "-config", dir+".hcl"); err != nil {
			return err
		}
	}
	err := waittest.Poll(ctx, time.Minute, "all clients of Nomad are ready", func() error {
		_ = retry.Pause(ctx, 500*time.Millisecond) // each question starts a large program
		out, err := n.command(ctx, "node", "status")
		if err == nil && strings.Count(out, " ready") < s.hosts {
			return errors.New(out)
		}
		return err
	})
	if err != nil {
		log, _ := os.ReadFile(n.logPath())
		return fmt.Errorf("%w\n%.8000s", err, log)
	}
	return n.launch(ctx, 1, n.traefik, "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--entryPoints.web.address=:"+frontPort, "--providers.nomad.endpoint.address="+n.address(),
		"--providers.nomad.exposedByDefault=false", "--providers.nomad.watch=true",
		"--providers.nomad.throttleDuration=1s", "--serversTransport.forwardingTimeouts.dialTimeout=2s")
}

func (n *nomad) logPath() string { return filepath.Join(n.site.dir, "nomad.log") }

// on returns a command for a host. It has mounts of its own, so those that Nomad makes end with it.
func (n *nomad) on(ctx context.Context, host int, command []string) *exec.Cmd {
	line := n.site.Wrap(host, command)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + n.site.dir, "NOMAD_ADDR=" + n.address()}
	return cmd
}

// launch starts a server, which ends with its host.
func (n *nomad) launch(ctx context.Context, host int, command ...string) error {
	log, err := os.OpenFile(n.logPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	cmd := n.on(ctx, host, command)
	cmd.Stdout, cmd.Stderr = log, log
	err = errors.Join(cmd.Start(), log.Close())
	go func() { _ = cmd.Wait() }()
	return err
}

func (n *nomad) command(ctx context.Context, args ...string) (string, error) {
	out, err := n.on(ctx, 1, append([]string{n.program}, args...)).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("nomad %s: %w\n%s", strings.Join(args, " "), err, out[max(0, len(out)-2000):])
	}
	return string(out), nil
}

func (n *nomad) deploy(ctx context.Context, version string, count int) error {
	_, err := n.command(ctx, "job", "run", "-var", "program="+n.site.shop(version), "-var", fmt.Sprint("count=", count),
		"e2e/bench/peers/shop.nomad")
	return err
}

func (n *nomad) rollBack(ctx context.Context) error {
	_, err := n.command(ctx, "job", "revert", "shop", "0")
	return err
}

func (n *nomad) follower(ctx context.Context) (int, error) {
	leader, err := n.command(ctx, "operator", "api", "-X", "GET", "/v1/status/leader")
	if strings.Contains(leader, n.site.Address(3)) {
		return 2, err
	}
	return 3, err
}

func (*nomad) stop(context.Context) error { return nil }
