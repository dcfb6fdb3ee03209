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
	"github.com/instarhq/instar/e2e/lib/lab"
)

// internet has what a cluster in production finds outside: releases, a certificate authority, a store for backups, and
// a chat. All of them run on the laptop, whose network has no way out.
type internet struct {
	*laptop
	repository string
	mux        *http.ServeMux

	mu   sync.Mutex
	chat string
}

const pebbleConfig = `{"pebble": {
  "listenAddress": ":14000", "managementListenAddress": ":15000", "certificate": "tls.pem", "privateKey": "tls.key",
  "httpPort": 80, "tlsPort": 443, "retryAfter": {"authz": 1, "order": 1},
  "profiles": {"default": {"description": "one", "validityPeriod": 7776000}}
}}`

const (
	// outsideAddress is that of the servers. The machines have no route to it.
	outsideAddress = "10.179.0.1"
	proxyPassword  = "tangerine7"
)

// makeCertificates writes a private CA, and its certificate for the servers.
const makeCertificates = `new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
	$new -keyout company.key -out company.pem -subj /CN=company
	$new -keyout tls.key -out tls.pem -subj /CN=server -CA company.pem -CAkey company.key \
		-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:mirror.example.com,IP:` + outsideAddress

// startInternet serves releases, backups and the chat. Only the laptop trusts their CA.
func startInternet(l *laptop, repository string) *internet {
	n := &internet{laptop: l, repository: repository, mux: http.NewServeMux()}
	l.run("ip address add " + outsideAddress + "/32 dev lo; " + repository + "/packaging/new-key signing.key")
	l.run(makeCertificates)

	const server = "https://" + outsideAddress
	l.env = append(l.env, "CURL_CA_BUNDLE="+l.dir+"/company.pem", "SSL_CERT_FILE="+l.dir+"/company.pem",
		"RELEASES="+server, "CHAT="+server+"/chat", "BACKUPS=rest:"+server+":8000/")

	n.start("rclone serve restic --cert tls.pem --key tls.key --addr " + outsideAddress + ":8000 backups")
	n.serve()
	return n
}

// startAuthority runs pebble, for which every name means the floating address.
func (n *internet) startAuthority(floating string) {
	n.write("pebble.json", pebbleConfig)
	n.start(n.tool("pebble-challtestsrv") + ` -defaultIPv6 "" -http01 "" -https01 "" -tlsalpn01 "" -doh "" ` +
		"-dnsserver 127.0.0.1:8053 -defaultIPv4 " + floating)
	n.start("env PEBBLE_VA_NOSLEEP=1 " + n.tool("pebble") + " -config pebble.json -dnsserver 127.0.0.1:8053")
}

// startProxy gives the machines a way out, with a password.
func (n *internet) startProxy() {
	address := n.network.Address(lab.Clients)
	n.write("proxy.conf", fmt.Sprintf("Listen %s\nPort 3128\nBasicAuth instar %s\nLogFile %q\nLogLevel Connect\n",
		address, proxyPassword, n.dir+"/proxy.log"))
	n.start("tinyproxy -d -c proxy.conf")
	n.env = append(n.env, "PROXY=http://instar:"+proxyPassword+"@"+address+":3128")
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
	n.mux.Handle("/", http.FileServer(http.Dir(n.dir+"/www")))
	n.mux.HandleFunc("POST /chat", func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body) // the test misses a message that is cut
		n.mu.Lock()
		defer n.mu.Unlock()
		n.chat += string(text) + "\n"
	})

	listener, err := n.network.Listen(n.t.Context(), lab.Clients, "tcp", outsideAddress+":443")
	failOn(n.t, err)
	web := &http.Server{Handler: n.mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = web.ServeTLS(listener, n.dir+"/tls.pem", n.dir+"/tls.key") }() // until Close
	n.t.Cleanup(func() { _ = web.Close() })
}

// publish serves the working tree as a version, in place of the former one.
func (n *internet) publish(version string) {
	www, key := n.dir+"/www", n.dir+"/signing.key"
	failOn(n.t, os.RemoveAll(www))
	failOn(n.t, host.BuildDist(n.t.Context(), n.repository, version, "https://"+outsideAddress, key, www))
}

func (n *internet) checkChat(text string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !strings.Contains(n.chat, text) {
		return fmt.Errorf("the chat has only: %s", n.chat)
	}
	return nil
}
