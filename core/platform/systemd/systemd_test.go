package systemd

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestServiceOf(t *testing.T) {
	for own, want := range map[string]string{
		"/system.slice/instard.service":                                     "/system.slice/instard.service",
		"/system.slice/instard.service/daemon":                              "/system.slice/instard.service",
		"/a.slice/a-b.slice/instard@2.service/daemon":                       "/a.slice/a-b.slice/instard@2.service",
		"/user.slice/user-0.slice/user@0.service/app.slice/instard.service": "",
		"/user.slice/user-0.slice/session-1.scope":                          "",
		"/": "",
	} {
		if _, got, ok := serviceOf("1:name=x:/other.service\n0::" + own + "\n"); got != want || ok != (want != "") {
			t.Errorf("%s: %q, %v, want %q", own, got, ok, want)
		}
	}
}

func TestLimitsOf(t *testing.T) {
	dir := t.TempDir()
	for file, value := range map[string]string{
		"memory.max": "1024\n", "memory.swap.max": "0\n", "memory.high": "max\n", "cpu.max": "75000 50000\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Join(limitsOf(dir).set(), " "); got != "MemoryMax=1024 MemorySwapMax=0 CPUQuota=150%" {
		t.Errorf("limits are %q", got)
	}
	if got := limitsOf(t.TempDir()).set(); len(got) > 0 {
		t.Errorf("a group without controllers has the limits %q", got)
	}
}

func TestEveryLineHasPriority(t *testing.T) {
	for _, json := range []bool{false, true} {
		var out, tail bytes.Buffer
		logger := hclog.New(&hclog.LoggerOptions{
			Level: hclog.Debug, JSONFormat: json, Output: Log{out: &out, journal: true, tail: &tail},
		}).Named("part")
		for prefix, log := range map[string]func(string, ...any){
			"<7>": logger.Debug, "<6>": logger.Info, "<4>": logger.Warn, "<3>": logger.Error,
		} {
			out.Reset()
			tail.Reset()
			log("message", "error", "first\nsecond")
			want := prefix + strings.ReplaceAll(strings.TrimSuffix(tail.String(), "\n"), "\n", "\n"+prefix) + "\n"
			if out.String() != want || !strings.Contains(want, "second") {
				t.Errorf("the journal gets %q, want %q", &out, want)
			}
		}
	}
}

func TestNotifier(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	conn, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	t.Setenv("NOTIFY_SOCKET", path)
	if err := NewNotifier().Ready("two\nlines"); err != nil {
		t.Fatal(err)
	}
	message := make([]byte, 100)
	n, _, err := conn.ReadFrom(message)
	if got := string(message[:n]); err != nil || got != "READY=1\nSTATUS=two lines" {
		t.Errorf("systemd gets %q, %v", got, err)
	}
	if NewNotifier().IsActive() {
		t.Error("the socket is still in the environment")
	}
}
