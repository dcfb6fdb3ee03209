package access

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// syslogServer is an rsyslog server that writes its messages to a file.
type syslogServer struct {
	t       *testing.T
	dir     string
	port    int
	process *exec.Cmd
}

const rsyslogConfig = `global(workDirectory="%[1]s" maxMessageSize="64k" defaultNetstreamDriverCAFile="%[1]s/cert.pem"
  defaultNetstreamDriverCertFile="%[1]s/cert.pem" defaultNetstreamDriverKeyFile="%[1]s/key.pem")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="anon")
input(type="imtcp" address="127.0.0.1" port="%[2]d" ruleset="audit")
template(name="json" type="string" string="%%msg%%\n")
ruleset(name="audit" queue.type="Direct") { action(type="omfile" file="%[1]s/audit.jsonl" template="json") }
`

func newSyslogServer(t *testing.T) *syslogServer {
	t.Helper()
	port, err := node.FreePort()
	harness.FailOn(t, err)
	s := &syslogServer{t: t, dir: t.TempDir(), port: port}
	s.write("rsyslog.conf", fmt.Appendf(nil, rsyslogConfig, s.dir, port))
	t.Cleanup(s.kill)
	return s
}

func (s *syslogServer) write(name string, data []byte) {
	s.t.Helper()
	harness.FailOn(s.t, os.WriteFile(filepath.Join(s.dir, name), data, 0o600))
}

// certify gives the server a self-signed certificate.
func (s *syslogServer) certify(until time.Time) []byte {
	s.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	harness.FailOn(s.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(until.Unix()), Subject: pkix.Name{CommonName: "logs"},
		NotBefore: until.Add(-48 * time.Hour), NotAfter: until,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	harness.FailOn(s.t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	harness.FailOn(s.t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	s.write("cert.pem", text)
	s.write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
	return text
}

func (s *syslogServer) start() {
	s.t.Helper()
	s.process = exec.CommandContext(context.WithoutCancel(s.t.Context()), "rsyslogd",
		"-n", "-f", filepath.Join(s.dir, "rsyslog.conf"), "-i", filepath.Join(s.dir, "pid"))
	s.process.Stderr = s.t.Output()
	if err := s.process.Start(); err != nil {
		s.t.Fatal("install the package rsyslog (.ci/setup does): ", err)
	}
}

// kill kills the server, like a crash.
func (s *syslogServer) kill() {
	if s.process != nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait()
		s.process = nil
	}
	_ = os.Remove(filepath.Join(s.dir, "pid"))
}

// complete reports whether all records up to upTo have arrived. It fails the test if a record arrived before an
// earlier one.
func (s *syslogServer) complete(upTo uint64) bool {
	s.t.Helper()
	data, err := os.ReadFile(filepath.Join(s.dir, "audit.jsonl"))
	if err != nil {
		return false
	}
	next := uint64(1)
	for line := range bytes.Lines(data[:bytes.LastIndexByte(data, '\n')+1]) {
		var record struct{ Seq uint64 }
		if err := json.Unmarshal(line, &record); err != nil {
			s.t.Fatalf("%v: %.300s", err, line)
		}
		if record.Seq > next {
			s.t.Fatalf("record %d came where %d should", record.Seq, next)
		}
		next = max(next, record.Seq+1)
	}
	return next > upTo
}

// The audit log arrives at a syslog server in order and without gaps, although the server is killed, its certificate
// expires and the leader fails. The received records match the log.
func TestAuditLogReachesSyslog(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.NodeConfig = func(int) string { return "" } })
	server := newSyslogServer(t)
	trusted := server.certify(time.Now().Add(24 * time.Hour))
	trust := func(authority []byte) {
		for _, n := range m.Nodes {
			dir := filepath.Join(n.DataDir(), "streams", "siem")
			harness.FailOn(t, os.MkdirAll(dir, 0o700))
			harness.FailOn(t, os.WriteFile(filepath.Join(dir, "ca.pem"), authority, 0o600))
		}
	}
	trust(trusted)
	server.start()
	leader, err := m.Leader(ctx)
	harness.FailOn(t, err)
	other := m.Nodes[(leader+1)%3]
	if out, err := other.CLI(ctx, "audit", "stream", "set", "siem",
		"-to", fmt.Sprintf("syslog://127.0.0.1:%d", server.port), "-every", "100ms"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	written := 0
	write := func(count int) (newest uint64) {
		t.Helper()
		for range count {
			written++
			receipt, err := other.API.CreateCheckpoint(ctx, client.Write{}, fmt.Sprintf("point-%d", written), core.Point{})
			harness.FailOn(t, err)
			newest = receipt.Seq
		}
		return newest
	}
	await := func(what string, ok func() bool) {
		t.Helper()
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for deadline := time.Now().Add(harness.Patience); !ok(); <-tick.C {
			if time.Now().After(deadline) || ctx.Err() != nil {
				t.Fatalf("not within %s: %s", harness.Patience, what)
			}
		}
	}
	arrives := func(seq uint64) {
		t.Helper()
		await(fmt.Sprintf("record %d is at the server", seq), func() bool { return server.complete(seq) })
	}
	arrives(write(5))
	for range 3 {
		write(5)
		server.kill()
		newest := write(5)
		server.start()
		arrives(newest)
	}
	write(10)
	harness.FailOn(t, m.Nodes[leader].Kill())
	arrives(write(10))

	failing := func() string {
		page, err := other.API.Streams(ctx, client.List{})
		if err != nil || len(page.Items) != 1 || page.Items[0].Status.Failing == nil {
			return ""
		}
		return page.Items[0].Status.Failing.Error
	}
	server.kill()
	trust(server.certify(time.Now().Add(-time.Hour)))
	server.start()
	newest := write(5)
	await("the expired certificate is named", func() bool { return strings.Contains(failing(), "expired") })
	server.kill()
	trust(server.certify(time.Now().Add(24 * time.Hour)))
	server.start()
	arrives(newest)
	await("the stream works again", func() bool { return failing() == "" })
	out, err := other.CLI(ctx, "audit", "verify", "-against", filepath.Join(server.dir, "audit.jsonl"))
	if err != nil || !strings.Contains(out, "match what was published") {
		t.Errorf("%v\n%s", err, out)
	}
}
