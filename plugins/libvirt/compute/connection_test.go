package compute

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestSilentLibvirtIsGivenUp(t *testing.T) {
	for name, peer := range map[string]silencetest.Peer{
		"mute": silencetest.Mute(),
		"stalling": func(conn net.Conn) {
			_, _ = conn.Write([]byte{0, 0, 1, 0, 0x20}) // a length, and one byte of the message
			silencetest.Mute()(conn)
		},
	} {
		socket := peer.Listen(t, "unix", filepath.Join(t.TempDir(), "s"))
		silent := target{session: new(session), config: targetConfig{Socket: socket}}

		err := silent.call(t.Context(), 50*time.Millisecond, func(*libvirt.Libvirt) error { return nil })
		if sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), socket) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
