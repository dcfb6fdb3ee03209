package listener

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSocketInAFolderThatIsMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "run", "i", "s")
	l, err := listenUnix(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()

	conn, err := new(net.Dialer).DialContext(t.Context(), "unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if info, err := os.Stat(filepath.Dir(path)); err != nil || info.Mode()&0o022 != 0 {
		t.Errorf("other users may write the socket's folder: %v, %v", info, err)
	}
}

func TestSocketBelowAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := listenUnix(t.Context(), filepath.Join(file, "s"))
	if err == nil || !strings.Contains(err.Error(), "-socket") {
		t.Errorf("the error names no remedy: %v", err)
	}
}
