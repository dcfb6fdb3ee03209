package haproxy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
)

// RHEL's unit checks the configuration with $OPTIONS and without -W, before a start and a reload. A master socket
// without -W is a warning until HAProxy 2.8, and an error since 2.9.
func TestGuideOptionsPassTheCheckOfRHEL(t *testing.T) {
	t.Parallel()
	need.Program(t, "haproxy")
	guide, err := os.ReadFile("guide.md")
	if err != nil {
		t.Fatal(err)
	}
	options := regexp.MustCompile(`'OPTIONS="(.*)"'`).FindSubmatch(guide)
	if options == nil {
		t.Fatal("the guide sets no OPTIONS")
	}
	dir := t.TempDir()
	config := "frontend own\n  timeout client 1s\n  bind 127.0.0.1:8080\n"
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	local := strings.NewReplacer("/run/", "unix@", "/etc/haproxy/instar", t.TempDir()).Replace(string(options[1]))
	check := exec.CommandContext(t.Context(), "haproxy", strings.Fields("-f haproxy.cfg -c "+local)...)
	check.Dir = dir
	if out, err := check.CombinedOutput(); err != nil || strings.Contains(string(out), "master-worker mode") {
		t.Errorf("%s: %v\n%s", check, err, out)
	}
}
