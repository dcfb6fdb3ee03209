package rollouts

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// forwarder is a running instar port-forward.
type forwarder struct {
	*exec.Cmd
	address string
	output  *bufio.Reader
}

func startForwarder(t *testing.T, tr *harness.Trio, at int, token string, args ...string) *forwarder {
	t.Helper()
	n := tr.Nodes[at]
	args = append([]string{"port-forward"}, args...)
	f := &forwarder{Cmd: exec.CommandContext(t.Context(), n.Binary("instar"), args...)}
	f.Env = n.EnvironmentWith(token)
	out, err := f.StdoutPipe()
	harness.FailOn(t, err)
	f.Stderr, f.output = f.Stdout, bufio.NewReader(out)
	harness.FailOn(t, f.Start())

	line, _ := f.output.ReadString('\n') // the caller checks it
	f.address, _, _ = strings.Cut(line, " leads to port")
	return f
}

// end returns the exit code and the output of a command that ends by itself.
func (f *forwarder) end() (int, string) {
	rest, _ := io.ReadAll(f.output)
	_ = f.Wait() // the code tells
	return f.ProcessState.ExitCode(), f.address + string(rest)
}

// ask sends a request, closes its side of the connection, and reads the answer.
func (f *forwarder) ask(t *testing.T) string {
	t.Helper()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", f.address)
	harness.FailOn(t, err)
	defer func() { _ = conn.Close() }()

	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	harness.FailOn(t, err)
	harness.FailOn(t, conn.(*net.TCPConn).CloseWrite())
	answer, _ := io.ReadAll(conn) // the caller checks it
	return string(answer)
}

// The service runs on n3, and the client uses n2.
func TestForwardedPort(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	release := func(version string) {
		tr.Must(t, 0, "apply", "-yes", harness.DeclarationFile(t, fmt.Sprintf(`service "db" {
  compute "process" {
    command = ["sh", "-c", "echo version %s >index.html; exec busybox httpd -f -p 127.0.0.1:${port.sql}"]
  }
  port "sql" { called_at = 5432 }
  health "tcp" { healthy_for = "1ms" }
  rollout { bake = "0s" }
  %s
}`, version, harness.OnNode("n3"))))
	}
	token := func(flags string) string {
		created := tr.Must(t, 0, strings.Fields("token create -o json "+flags)...)
		return regexp.MustCompile(`"text": "(.*?)"`).FindStringSubmatch(created)[1]
	}
	wantAnswer := func(f *forwarder, want string) {
		t.Helper()
		if got := f.ask(t); !strings.Contains(got, want) {
			t.Fatalf("the answer is %q, want %q", got, want)
		}
	}
	release("1")

	for _, c := range []struct {
		token, port, says string
		code              int
	}{
		{token("wall -role viewer"), "5432", "-allow exec", 4},
		{token("bob -role deployer -service other -allow exec"), "5432", "token:bob", 4},
		{"", "22", "it has sql (5432)", 1},
		{"", "70000:sql", "is not a port", 2},
	} {
		code, out := startForwarder(t, tr, 1, c.token, "db", c.port).end()
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("exit code %d, want %d and %q:\n%s", code, c.code, c.says, out)
		}
	}

	t.Log("new connections follow a release, and outlast a restart of the node")
	f := startForwarder(t, tr, 1, token("eve -role deployer -service db -allow exec"), "db", "0:5432")
	wantAnswer(f, "version 1")
	release("2")
	waittest.Until(t, "n2 knows the release", func() bool { return strings.Contains(f.ask(t), "version 2") })
	harness.FailOn(t, tr.Nodes[1].Restart(tr.Ctx))
	waittest.Until(t, "the port is open again", func() bool { return strings.Contains(f.ask(t), "version 2") })

	t.Log("the end of the token ends the command, and the connections that are open")
	open, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", f.address)
	harness.FailOn(t, err)
	wantAnswer(f, "version 2")
	tr.Must(t, 0, "token", "revoke", "eve")
	if code, out := f.end(); code != 4 || !strings.Contains(out, "revoked") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	if _, err := http.ReadResponse(bufio.NewReader(open), nil); err == nil {
		t.Error("the connection has stayed open")
	}

	local := startForwarder(t, tr, 2, "", "db", "0:sql")
	wantAnswer(local, "version 2")
	harness.FailOn(t, local.Process.Signal(os.Interrupt))
	if code, out := local.end(); code != 0 {
		t.Errorf("exit code %d after an interrupt:\n%s", code, out)
	}

	for _, want := range []string{
		"token:eve forwards port sql of db", "may have been revoked", "its client has disconnected",
	} {
		tr.Await(t, want, func() bool { return strings.Contains(tr.Must(t, 0, "events"), want) })
	}
	if log := tr.Must(t, 0, "audit", "list"); !strings.Contains(log, "session.forward") {
		t.Errorf("the audit log lacks it:\n%s", log)
	}
}
