package git

import (
	"bufio"
	"crypto/ed25519"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/instarhq/instar/sdk/kit/silence"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

// dialPeer lets all connections of a test lead to a peer.
func dialPeer(t *testing.T, peer silencetest.Peer) {
	t.Helper()
	before := dial
	dial = peer.Dial
	t.Cleanup(func() { dial = before })
}

// references is the first answer of git-upload-pack, for a repository with one branch.
var references = "003e" + strings.Repeat("1", 40) + " refs/heads/main\x00\n0000"

// bufferedConn reads ahead, like a socket. Both sides of SSH write before they read.
type bufferedConn struct {
	net.Conn
	in io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// sshPeer returns a server that passes the first session to answer, and then stays silent.
func sshPeer(host ssh.Signer, answer func(ssh.NewChannel)) silencetest.Peer {
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(host)
	return func(conn net.Conn) {
		in, out := io.Pipe()
		defer func() { _ = in.Close() }()
		go func() {
			_, err := bufio.NewReader(conn).WriteTo(out)
			out.CloseWithError(err)
		}()

		server, channels, _, err := ssh.NewServerConn(bufferedConn{conn, in}, config)
		if err != nil {
			return
		}
		for offered := range channels {
			answer(offered)
		}
		_ = server.Wait()
	}
}

// sendSlowly returns an answer that runs the command, and pauses before each byte of its output.
func sendSlowly(output string, pause time.Duration) func(ssh.NewChannel) {
	return func(offered ssh.NewChannel) {
		channel, requests, err := offered.Accept()
		if err != nil {
			return
		}
		_ = (<-requests).Reply(true, nil)
		for i := range len(output) {
			<-time.After(pause)
			_, _ = io.WriteString(channel, output[i:i+1])
		}
	}
}

func TestSilentServerIsGivenUp(t *testing.T) {
	host, private, public := newSigner(t, ed25519.NewKeyFromSeed([]byte(noise(32))))
	for name, c := range map[string]struct {
		scheme string
		peer   silencetest.Peer
	}{
		"before the header":  {"http", silencetest.Mute()},
		"in the body":        {"http", silencetest.Stalling("application/x-git-upload-pack-advertisement", "001e# serv")},
		"in the handshake":   {"ssh", silencetest.Mute()},
		"before the session": {"ssh", sshPeer(host, func(ssh.NewChannel) {})},
		"before the command": {"ssh", sshPeer(host, func(offered ssh.NewChannel) { _, _, _ = offered.Accept() })},
		"in the references":  {"ssh", sshPeer(host, sendSlowly(references[:20], 0))},
		"before the commit":  {"ssh", sshPeer(host, sendSlowly(references, 0))},
	} {
		synctest.Test(t, func(t *testing.T) {
			dialPeer(t, c.peer)
			a := accessTo(t, c.scheme+"://git.example/shop", "")
			a.Secret, a.HostKeys = private, []string{public}

			began := time.Now()
			remote, err := Open(t.Context(), a)
			if err == nil {
				_, err = remote.Fetch(t.Context(), remote.Resolve("refs/heads/main"))
			}
			if took := time.Since(began); err == nil || took != silence.Limit {
				t.Fatalf("%s: %v after %s", name, err, took)
			}
			wantError(t, err, "git.example")
		})
	}
}

func TestSlowSSHIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, private, public := newSigner(t, ed25519.NewKeyFromSeed([]byte(noise(32))))
		dialPeer(t, sshPeer(host, sendSlowly(references, silence.Limit/2)))
		a := accessTo(t, "ssh://git.example/shop", "")
		a.Secret, a.HostKeys = private, []string{public}
		remote, err := Open(t.Context(), a)
		must(t, err)
		defer remote.Close()

		// The connection also outlasts a caller that is busy.
		<-time.After(2 * silence.Limit)
		_, err = remote.conn.AdvertisedReferencesContext(t.Context())
		must(t, err)
	})
}
