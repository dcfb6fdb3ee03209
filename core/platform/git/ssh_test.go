package git

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/instarhq/instar/core/platform/git/gittest"
)

func newSigner(t *testing.T, key crypto.Signer) (signer ssh.Signer, private, public string) {
	t.Helper()
	signer, err := ssh.NewSignerFromSigner(key)
	must(t, err)
	block, err := ssh.MarshalPrivateKey(key, "")
	must(t, err)
	return signer, string(pem.EncodeToMemory(block)), string(ssh.MarshalAuthorizedKey(signer.PublicKey()))
}

// listen calls serve for each connection, and returns the address.
func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var group sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); group.Wait() })
	group.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			group.Go(func() { serve(conn); _ = conn.Close() })
		}
	})
	return listener.Addr().String()
}

// serveGitShell runs the commands of an SSH client with git shell.
func serveGitShell(conn net.Conn, config *ssh.ServerConfig, env []string) {
	_, channels, global, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(global)
	for offered := range channels {
		channel, requests, err := offered.Accept()
		if err != nil {
			return
		}
		request := <-requests
		_ = request.Reply(true, nil)
		command := exec.Command("git", "shell", "-c", string(request.Payload[4:]))
		command.Env, command.Stdout, command.Stderr = env, channel, channel.Stderr()
		stdin, _ := command.StdinPipe()
		go func() { _, _ = io.Copy(stdin, channel); _ = stdin.Close() }()
		_ = command.Run()
		_ = channel.Close()
	}
}

func TestSSH(t *testing.T) {
	s := gittest.New(t)
	s.Push("first", gittest.Files{"a.hcl": "a"})
	client, clientPrivate, clientPublic := newSigner(t, ed25519.NewKeyFromSeed([]byte(noise(32))))
	host, hostPrivate, hostPublic := newSigner(t, ed25519.NewKeyFromSeed([]byte(noise(32))))
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	preferred, _, _ := newSigner(t, key) // a client takes this type unless it asks for another
	config := &ssh.ServerConfig{
		PublicKeyCallback: func(meta ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
			if meta.User() != "git" || !bytes.Equal(key.Marshal(), client.PublicKey().Marshal()) {
				return nil, errors.New("unknown key")
			}
			return &ssh.Permissions{}, nil
		},
	}
	config.AddHostKey(preferred)
	config.AddHostKey(host)
	server := "ssh://" + listen(t, func(conn net.Conn) { serveGitShell(conn, config, s.Env) })
	access := func(address, private, hostKey string) Access {
		a := accessTo(t, address, "")
		a.Secret, a.HostKeys = private, []string{"# from ssh-keyscan\n[127.0.0.1]:2222 " + hostKey}
		return a
	}
	for _, lineEnd := range []string{"\n", "\n    ", " "} {
		wantFile(t, fetchMain(t, access(server+s.Bare, strings.ReplaceAll(clientPrivate, "\n", lineEnd), hostPublic)),
			"a.hcl", "a")
	}
	for want, a := range map[string]Access{
		"unknown key SHA256:":    access(server+s.Bare, clientPrivate, clientPublic),
		"unable to authenticate": access(server+s.Bare, hostPrivate, hostPublic),
		"private SSH key":        access(server+s.Bare, gittest.Token, hostPublic),
		"without .pub":           access(server+s.Bare, clientPublic, hostPublic),
		"puttygen":               access(server+s.Bare, "PuTTY-User-Key-File-3: ssh-ed25519", hostPublic),
		"git repository":         access(server+s.Bare+"'s", clientPrivate, hostPublic),
	} {
		_, err := Open(t.Context(), a)
		wantError(t, err, want)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := listen(t, func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 1))
		cancel()
		_, _ = io.Copy(io.Discard, conn)
	})
	_, err = Open(ctx, access("ssh://"+silent+"/x", clientPrivate, hostPublic))
	wantError(t, err, "handshake failed")
}
