package host_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lab"
)

// internet has what a cluster in production finds outside: releases, a certificate authority, a store for backups, and
// a chat. All of them run on the laptop, whose network has no way out.
type internet struct {
	*laptop
	repository, address string

	mu   sync.Mutex
	chat string
}

const pebbleConfig = `{"pebble": {
  "listenAddress": ":14000", "managementListenAddress": ":15000", "certificate": "tls.pem", "privateKey": "tls.key",
  "httpPort": 80, "tlsPort": 443, "retryAfter": {"authz": 1, "order": 1},
  "profiles": {"default": {"description": "one", "validityPeriod": 7776000}}
}}`

// startInternet lets the servers trust its certificate. For the authority, every name means the floating address.
func startInternet(l *laptop, servers []*server, floating string) *internet {
	n := &internet{laptop: l, repository: servers[0].repository, address: l.network.Address(lab.Clients)}
	l.run(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem \
		-subj /CN=test -addext subjectAltName=IP:` + n.address + "; " + n.repository + "/packaging/new-key signing.key")
	for _, s := range servers {
		s.run("mkdir -p /etc/ssl/certs")
		failOn(l.t, s.Copy(s.patiently(), l.dir+"/tls.pem", "/etc/ssl/certs/test.pem"))
	}
	l.env = append(l.env, "CURL_CA_BUNDLE="+l.dir+"/tls.pem", "SSL_CERT_FILE="+l.dir+"/tls.pem", "PEBBLE_VA_NOSLEEP=1",
		"RELEASES=https://"+n.address, "CHAT=https://"+n.address+"/chat", "BACKUPS=rest:http://"+n.address+":8000/")

	l.write("pebble.json", pebbleConfig)
	n.start(n.tool("pebble-challtestsrv") + ` -defaultIPv6 "" -http01 "" -https01 "" -tlsalpn01 "" -doh "" ` +
		"-dnsserver 127.0.0.1:8053 -defaultIPv4 " + floating)
	n.start(n.tool("pebble") + " -config pebble.json -dnsserver 127.0.0.1:8053")
	n.start("rclone serve restic --addr :8000 backups")
	n.serve()
	return n
}

func (n *internet) tool(name string) string {
	cmd := exec.Command(filepath.Join(n.repository, ".ci/tool"), name)
	cmd.Stderr = n.t.Output()
	path, err := cmd.Output()
	failOn(n.t, err)
	return strings.TrimSpace(string(path))
}

func (n *internet) start(line string) {
	cmd := n.command("exec " + line)
	cmd.Stderr = n.t.Output()
	failOn(n.t, cmd.Start())
	n.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
}

func (n *internet) serve() {
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(n.dir+"/www")))
	mux.HandleFunc("POST /chat", func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body) // the test misses a message that is cut
		n.mu.Lock()
		defer n.mu.Unlock()
		n.chat += string(text) + "\n"
	})

	listener, err := n.network.Listen(n.t.Context(), lab.Clients, "tcp", n.address+":443")
	failOn(n.t, err)
	web := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = web.ServeTLS(listener, n.dir+"/tls.pem", n.dir+"/tls.key") }() // until Close
	n.t.Cleanup(func() { _ = web.Close() })
}

// publish serves the working tree as a version, in place of the former one.
func (n *internet) publish(version string) {
	www := n.dir + "/www"
	failOn(n.t, os.RemoveAll(www))
	failOn(n.t, host.BuildDist(n.t.Context(), n.repository, version, "https://"+n.address, n.dir+"/signing.key", www))
}

func (n *internet) checkChat(text string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !strings.Contains(n.chat, text) {
		return fmt.Errorf("the chat has only: %s", n.chat)
	}
	return nil
}
