package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/instarhq/instar/e2e/lib/node"
)

// The sizes of the two responses in bytes.
const (
	smallSize = 128
	largeSize = 64 << 10
)

// nginxHead is the common start of both nginx configurations: no files outside of dir, and no access log.
const nginxHead = `daemon off;
pid %[1]s/%[2]s.pid;
error_log %[1]s/%[2]s-error.log warn;
worker_processes %[3]s;
events { worker_connections 1024; }
http {
  access_log off;
  keepalive_requests 100000000;
  client_body_temp_path %[1]s/%[2]s-body;
  proxy_temp_path %[1]s/%[2]s-proxy;
  fastcgi_temp_path %[1]s/%[2]s-fastcgi;
  uwsgi_temp_path %[1]s/%[2]s-uwsgi;
  scgi_temp_path %[1]s/%[2]s-scgi;
`

// startBackend starts an nginx that serves two files from memory. It needs little CPU time in comparison with the
// proxies.
func startBackend(ctx context.Context, dir string) (*server, error) {
	address, err := node.FreeAddress()
	if err != nil {
		return nil, err
	}
	root := filepath.Join(dir, "root")
	if err := os.Mkdir(root, 0o755); err != nil {
		return nil, err
	}
	for name, size := range map[string]int{"small": smallSize, "large": largeSize} {
		if err := os.WriteFile(filepath.Join(root, name), bytes.Repeat([]byte("x"), size), 0o644); err != nil {
			return nil, err
		}
	}
	return startNginxWith(ctx, dir, "backend", address, "1", fmt.Sprintf(
		"  sendfile on; tcp_nopush on; open_file_cache max=10;\n  server { listen %s; root %s; }\n}\n", address, root))
}

// startNginx starts nginx as a proxy with keep-alive connections to the backend.
func startNginx(ctx context.Context, dir, backend string) (*server, error) {
	address, err := node.FreeAddress()
	if err != nil {
		return nil, err
	}
	return startNginxWith(ctx, dir, "nginx", address, "auto",
		fmt.Sprintf(`  upstream backend { server %s; keepalive 128; keepalive_requests 100000000; }
  server {
    listen %s;
    location / {
      proxy_pass http://backend;
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $remote_addr;
      proxy_set_header X-Forwarded-Proto $scheme;
    }
  }
}
`, backend, address))
}

func startNginxWith(ctx context.Context, dir, name, address, workers, rest string) (*server, error) {
	path := filepath.Join(dir, name+".conf")
	if err := os.WriteFile(path, fmt.Appendf(nil, nginxHead+"%[4]s", dir, name, workers, rest), 0o644); err != nil {
		return nil, err
	}
	return startProcess(ctx, dir, name, address, "nginx", "-c", path, "-p", dir,
		"-e", filepath.Join(dir, name+"-error.log"))
}

// layout has the addresses and files in the configuration of a peer. From Relayed and Combined, a peer sends with TLS
// to itself at Far, which is one hop less than instar's proxy with two relays.
type layout struct {
	Plain, Secure, Relayed, Combined, Far string
	Backend, Bundle                       string
}

// configure chooses the addresses of a peer, and writes its configuration from a template.
func configure(path, text, backend string) (layout, error) {
	free, err := freeAddresses(5)
	if err != nil {
		return layout{}, err
	}
	l := layout{
		Plain: free[0], Secure: free[1], Relayed: free[2], Combined: free[3], Far: free[4],
		Backend: backend, Bundle: bundlePath(filepath.Dir(path)),
	}

	var config bytes.Buffer
	if err := template.Must(template.New(path).Parse(text)).Execute(&config, l); err != nil {
		return layout{}, err
	}
	return l, os.WriteFile(path, config.Bytes(), 0o644)
}

// start starts a peer that serves all cases.
func (l layout) start(ctx context.Context, dir, program string, args ...string) (*server, error) {
	s, err := startProcess(ctx, dir, filepath.Base(program), l.Plain, program, args...)
	if err != nil {
		return s, err
	}
	s.secure, s.relayed, s.combined = l.Secure, l.Relayed, l.Combined
	return s, answers(ctx, s.relayed)
}

func freeAddresses(n int) (free []string, err error) {
	free = make([]string, n)
	for i := 0; i < n && err == nil; i++ {
		free[i], err = node.FreeAddress()
	}
	return free, err
}

const haproxyConfig = `defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  http-reuse always
  option forwardfor
frontend in
  bind {{.Plain}}
  bind {{.Secure}} ssl crt {{.Bundle}} alpn h2,http/1.1
  default_backend out
backend out
  server one {{.Backend}}
listen relayed
  bind {{.Relayed}}
  bind {{.Combined}} ssl crt {{.Bundle}} alpn h2,http/1.1
  server far {{.Far}} ssl verify none
listen far
  mode tcp
  bind {{.Far}} ssl crt {{.Bundle}}
  server one {{.Backend}}
`

// startHAProxy starts HAProxy with its default of one thread per core.
func startHAProxy(ctx context.Context, dir, backend string) (*server, error) {
	path := filepath.Join(dir, "haproxy.cfg")
	l, err := configure(path, haproxyConfig, backend)
	if err != nil {
		return nil, err
	}
	return l.start(ctx, dir, "haproxy", "-f", path, "-db", "-q")
}

// Caddy has no proxy for TCP, so its second hop parses HTTP, too.
const caddyConfig = `{
  admin off
  auto_https off
  default_sni 127.0.0.1
  default_bind 127.0.0.1
  servers {
    protocols h1 h2
  }
}
(direct) {
  reverse_proxy {{.Backend}} {
    transport http {
      keepalive_idle_conns_per_host 128
    }
  }
}
(relayed) {
  reverse_proxy {{.Far}} {
    transport http {
      keepalive_idle_conns_per_host 128
      tls_insecure_skip_verify
      versions 1.1
    }
  }
}
http://{{.Plain}} {
  import direct
}
https://{{.Secure}}, https://{{.Far}} {
  tls {{.Bundle}} {{.Bundle}}
  import direct
}
http://{{.Relayed}} {
  import relayed
}
https://{{.Combined}} {
  tls {{.Bundle}} {{.Bundle}}
  import relayed
}
`

// startCaddy starts Caddy without its admin API and without automatic certificates.
func startCaddy(ctx context.Context, dir, backend string) (*server, error) {
	path := filepath.Join(dir, "Caddyfile")
	l, err := configure(path, caddyConfig, backend)
	if err != nil {
		return nil, err
	}
	return l.start(ctx, dir, "caddy", "run", "--config", path, "--adapter", "caddyfile")
}

const traefikConfig = `http:
  routers:
    plain: {entryPoints: [plain], rule: 'PathPrefix("/")', service: direct}
    secure: {entryPoints: [secure], rule: 'PathPrefix("/")', service: direct, tls: {}}
    relayed: {entryPoints: [relayed], rule: 'PathPrefix("/")', service: relayed}
    combined: {entryPoints: [combined], rule: 'PathPrefix("/")', service: relayed, tls: {}}
  services:
    direct: {loadBalancer: {servers: [{url: "http://{{.Backend}}"}]}}
    relayed: {loadBalancer: {servers: [{url: "https://{{.Far}}"}], serversTransport: far}}
  serversTransports:
    far: {insecureSkipVerify: true, disableHTTP2: true, maxIdleConnsPerHost: 128}
tcp:
  routers:
    far: {entryPoints: [far], rule: 'HostSNI("*")', service: direct, tls: {}}
  services:
    direct: {loadBalancer: {servers: [{address: "{{.Backend}}"}]}}
tls:
  stores:
    default: {defaultCertificate: {certFile: "{{.Bundle}}", keyFile: "{{.Bundle}}"}}
`

// startTraefik starts Traefik without its calls to the internet.
func startTraefik(ctx context.Context, dir, backend string) (*server, error) {
	program, err := exec.CommandContext(ctx, ".ci/tool", "traefik").Output()
	if err != nil {
		return nil, fmt.Errorf("installing Traefik, which needs micromamba: %w", err)
	}

	path := filepath.Join(dir, "routes.yml")
	l, err := configure(path, traefikConfig, backend)
	if err != nil {
		return nil, err
	}
	return l.start(ctx, dir, strings.TrimSpace(string(program)),
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--providers.file.filename="+path,
		"--entryPoints.plain.address="+l.Plain, "--entryPoints.secure.address="+l.Secure,
		"--entryPoints.relayed.address="+l.Relayed, "--entryPoints.combined.address="+l.Combined,
		"--entryPoints.far.address="+l.Far)
}
