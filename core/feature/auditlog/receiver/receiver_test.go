package receiver

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/redact"
)

func noSchema(core.DriverKind, string) ([]core.Attribute, bool) { return nil, false }

func record(t *testing.T, seq uint64, kind core.Kind, value any) core.Record {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return core.Record{Seq: seq, Txn: core.Txn{
		Meta: core.Meta{
			Principal: `token:"ci"]`, Verb: "service.apply", Time: time.Unix(1_800_000_000, 5),
			Reason: "a\nb, Bearer abcdefgh12345", Origin: "n1",
		},
		Ops: []core.Op{{Kind: kind, ID: "x", Value: data}},
	}}
}

// The values that are sent have no secrets and no output of instances.
func TestDescribeHidesSecrets(t *testing.T) {
	token := "instar_" + strings.Repeat("a2", 20)
	for name, rec := range map[string]core.Record{
		"env": record(t, 1, core.KindRevision, core.Revision{
			Format: 1, Service: "shop", Spec: core.Spec{Env: map[string]string{"PASSWORD": "hunter2"}},
		}),
		"driver": record(t, 1, core.KindRevision, core.Revision{Format: 1, Service: "shop", Spec: core.Spec{
			Compute: core.Compute{Driver: "x", Config: json.RawMessage(`{"key":"hunter2"}`)},
		}}),
		"route": record(t, 1, core.KindRoute, core.Route{
			Format: 1, Service: "shop", Spec: core.RouteSpec{Driver: "y", Config: json.RawMessage(`{"key":"hunter2"}`)},
		}),
		"config": record(t, 1, core.KindConfig, core.Config{Format: 1, Name: "x", Data: []byte("hunter2")}),
		"token":  record(t, 1, core.KindToken, core.Token{Format: 1, Secret: "hunter2"}),
		"output": record(t, 1, core.KindInstanceStatus, core.InstanceStatus{
			Format: 1, Phase: core.InstanceFailed,
			Failure: &core.Failure{Message: "exited" + core.Excerpt("hunter2"), Logs: []string{"hunter2"}},
		}),
		"text": record(t, 1, core.KindService, map[string]any{"format": 1, "reason": "with " + token}),
	} {
		out := Describe("dev/4f/1", &rec, noSchema)
		data := string(encode(out))
		if !strings.Contains(out.Reason, "(masked)") {
			t.Errorf("reason %q", out.Reason)
		}
		if strings.Contains(data, "hunter2") || strings.Contains(data, token) || strings.Contains(data, "aHVudGVyMg") ||
			strings.Contains(data, "\n") {
			t.Errorf("%s: %s", name, data)
		}
		if len(out.Writes[0].Value) < 10 {
			t.Errorf("%s: nothing is left: %s", name, data)
		}
	}
}

func TestWithin(t *testing.T) {
	rec := record(t, 7, core.KindService, core.Service{Format: 1, Name: "shop"})
	for i := range 2000 {
		rec.Txn.Ops = append(rec.Txn.Ops, core.Op{
			Kind: core.KindService, ID: fmt.Sprintf("service-%d", i), Value: []byte(`{"format":1}`),
		})
	}
	out := Describe("dev/4f/1", &rec, noSchema)
	for _, most := range []int{1200, 8000, 70_000, 10 << 20} {
		data := out.encodeWithin(most)
		var got Record
		if err := json.Unmarshal(data, &got); err != nil || len(data) > most || got.Seq != 7 ||
			got.Principal != rec.Txn.Meta.Principal || got.Shortened != (most < 1<<20) {
			t.Errorf("within %d: %d bytes, %.300s, %v", most, len(data), data, err)
		}
	}
	if len(out.Writes) != 2001 || len(out.Writes[0].Value) == 0 {
		t.Error("the original was changed")
	}
}

func TestCheck(t *testing.T) {
	for address, want := range map[string]string{
		"syslog://logs.example:6514": "", "syslog://logs.example?max=65536": "", "https://siem.example/in": "",
		"http://127.0.0.1:8080/":         "",
		"s3://audit?region=eu-central-1": "", "azblob://audit": "", "/var/log/audit": "", "file:///var/log/audit": "",
		"http://siem.example/in": "encrypted only", "https://u:secretword@siem.example": "must not hold a password",
		"syslog://": "names no host", "logs": "not a valid address",
		"tcp://logs.example": "tcp is not supported", "syslog://logs.example?max=10": "longest message",
		"syslog://logs.example?tls=no": "not an option", "s3://": "names no bucket",
	} {
		s := core.Stream{Name: "x", URL: address}
		Complete(&s)
		_, err := Check(&s)
		if want == "" && err != nil ||
			want != "" && (core.CodeOf(err) != core.CodeInvalid || !strings.Contains(err.Error(), want)) ||
			strings.Contains(fmt.Sprint(err), "secretword") {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
	for name, s := range map[string]core.Stream{
		"often": {URL: "/a", Every: 1}, "records of records": {URL: "/a", Records: 5},
		"checkpoints by syslog": {URL: "syslog://a", Content: core.StreamCheckpoints},
		"retained directory":    {URL: "/a", Retain: 5}, "content": {URL: "/a", Content: "all"},
	} {
		Complete(&s)
		if _, err := Check(&s); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// credentialsFor has the certificate of a test server, and what else is given.
func credentialsFor(t *testing.T, server *x509.Certificate, files map[string]string) Credentials {
	t.Helper()
	c := CredentialsOf(t.TempDir(), "siem", "n1")
	if err := os.Mkdir(c.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	if server != nil {
		all[fileCA] = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Raw}))
	}
	for name, text := range files {
		all[name] = text
	}
	for name, text := range all {
		if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func deliveryOf(t *testing.T, records ...core.Record) *Delivery {
	t.Helper()
	d := &Delivery{Name: Name("dev/4f/1", records[0].Seq, records[len(records)-1].Seq)}
	for i := range records {
		d.Records = append(d.Records, Describe("dev/4f/1", &records[i], redact.Schema(noSchema)))
	}
	return d
}

func TestWebhook(t *testing.T) {
	type request struct {
		header http.Header
		body   []byte
	}
	got := make(chan request, 10)
	status := http.StatusNoContent
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- request{r.Header, body}
		w.WriteHeader(status)
	}))
	defer server.Close()
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	r, err := Open(core.Stream{
		Name: "siem", Content: core.StreamRecords, URL: server.URL, Every: core.Duration(time.Second),
	},
		credentialsFor(t, server.Certificate(), map[string]string{
			fileSecret: "\ufeff" + secret + "\r\n", fileToken: "\xff\xfet\x000\x00k\x00e\x00n\x00\n\x00",
		}))
	if err != nil {
		t.Fatal(err)
	}
	d := deliveryOf(t, record(t, 17, core.KindService, core.Service{Format: 1}),
		record(t, 18, core.KindService, core.Service{Format: 1}))
	if err := r.Send(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	seen := <-got
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	var records []Record
	if err := verifier.Verify(seen.body, seen.header); err != nil || json.Unmarshal(seen.body, &records) != nil ||
		len(records) != 2 || records[1].Seq != 18 {
		t.Errorf("%v: %s", err, seen.body)
	}
	if seen.header.Get("Authorization") != "Bearer t0ken" ||
		seen.header.Get("Webhook-Id") != "dev-g1-000000000017-000000000018" {
		t.Errorf("header %v", seen.header)
	}
	if err := r.Send(t.Context(), &Delivery{Name: "x", TreeHead: "note\n"}); err != nil {
		t.Fatal(err)
	}
	seen = <-got
	if string(seen.body) != "note\n" || !strings.HasPrefix(seen.header.Get("Content-Type"), "text/plain") {
		t.Errorf("a checkpoint came as %q, %v", seen.body, seen.header)
	}
	for code, want := range map[int]core.Code{
		401: core.CodeDenied, 413: core.CodeTooLarge, 302: core.CodeInvalid, 500: core.CodeUnavailable,
		429: core.CodeUnavailable,
	} {
		status = code
		if err := r.Send(t.Context(), d); core.CodeOf(err) != want {
			t.Errorf("%d: %v", code, err)
		}
		<-got
	}
	server.Close()
	if err := r.Send(t.Context(), d); core.CodeOf(err) != core.CodeUnavailable {
		t.Errorf("without a server: %v", err)
	}
}

// messages reads octet-counted messages to the end.
func messages(t *testing.T, r io.Reader) (all []string) {
	t.Helper()
	in := bufio.NewReader(r)
	for {
		var size int
		if _, err := fmt.Fscanf(in, "%d ", &size); err != nil {
			return all
		}
		message := make([]byte, size)
		if _, err := io.ReadFull(in, message); err != nil {
			t.Errorf("a message of %d bytes is cut off: %v", size, err)
			return all
		}
		all = append(all, string(message))
	}
}

// Send fails if the server ends before it has read everything, even if all messages could be written.
func TestSyslog(t *testing.T) {
	certificate := httptest.NewTLSServer(nil)
	defer certificate.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certificate.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	got := make(chan []string, 1)
	go func() {
		for reads := 0; ; reads++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if reads == 0 { // dies with the messages in its buffers
				_ = conn.(*tls.Conn).HandshakeContext(t.Context())
				_, _ = io.CopyN(io.Discard, conn, 10)
				_ = conn.(*tls.Conn).NetConn().(*net.TCPConn).SetLinger(0)
				_ = conn.(*tls.Conn).NetConn().Close()
				continue
			}
			all := messages(t, conn)
			_ = conn.Close()
			got <- all
		}
	}()
	r, err := Open(core.Stream{
		Name: "siem", Content: core.StreamRecords, URL: "syslog://" + listener.Addr().String(),
		Every: core.Duration(time.Second),
	},
		credentialsFor(t, certificate.Certificate(), nil))
	if err != nil {
		t.Fatal(err)
	}
	long := record(t, 18, core.KindService, map[string]any{"format": 1, "name": strings.Repeat("ü", 10_000)})
	d := deliveryOf(t, record(t, 17, core.KindService, core.Service{Format: 1, Name: "x"}), long)
	if err := r.Send(t.Context(), d); core.CodeOf(err) != core.CodeUnavailable {
		t.Fatalf("a server that died has taken the messages: %v", err)
	}
	if err := r.Send(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	all := <-got
	const head = `<109>1 2027-01-15T08:00:00.000000Z n1 instar - service.apply [instar@32473 origin="dev/4f/1" ` +
		`seq="17" principal="token:\"ci\"\]" verb="service.apply" service="x"] {"origin":`
	if len(all) != 2 || !strings.HasPrefix(all[0], head) || len(all[1]) > defaultMessage ||
		!strings.Contains(all[1], `"shortened":true`) {
		t.Errorf("messages %.600q", all)
	}
	_, text, _ := strings.Cut(all[0], "] {")
	if !json.Valid([]byte("{"+text)) || strings.ContainsRune(all[0], '\n') {
		t.Errorf("text {%s", text)
	}
}

func TestDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	r, err := Open(core.Stream{Name: "a", Content: core.StreamRecords, URL: dir, Every: core.Duration(time.Second)},
		Credentials{})
	if err != nil {
		t.Fatal(err)
	}
	d := deliveryOf(t, record(t, 1, core.KindService, core.Service{Format: 1}),
		record(t, 2, core.KindService, core.Service{Format: 1}))
	for range 2 { // the same again is the same file
		if err := r.Send(t.Context(), d); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Send(t.Context(), &Delivery{Name: Name("dev/4f/1", 0, 2), TreeHead: "note\n"}); err != nil {
		t.Fatal(err)
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 2 || files[0].Name() != "dev-g1-000000000001-000000000002.jsonl" ||
		files[1].Name() != "dev-g1-000000000002.checkpoint" {
		t.Fatalf("%v, %v", files, err)
	}
	data, err := os.ReadFile(filepath.Join(dir, files[0].Name()))
	if err != nil || bytes.Count(data, []byte("\n")) != 2 ||
		!bytes.HasPrefix(data, []byte(`{"origin":"dev/4f/1","seq":1,`)) {
		t.Errorf("%s, %v", data, err)
	}
}
