package git

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"golang.org/x/crypto/ssh"

	"github.com/instarhq/instar/sdk/kit/silence"
)

// maxStderr is how many bytes of a server's error message are kept.
const maxStderr = 500

// sshConnection runs git-upload-pack over SSH. The transport of go-git is not used, because it reads ~/.ssh/config, and
// because its handshake cannot be cancelled.
type sshConnection struct {
	*ssh.Client
	command string

	socket   net.Conn
	address  string
	isSilent atomic.Bool // the socket was closed because the server has not answered
}

// await calls a function that waits for the server, and disconnects if that takes too long. A deadline on the socket
// would not do: SSH also reads while the caller is busy with a commit.
func (c *sshConnection) await(wait func() error) error {
	timer := time.AfterFunc(silence.Limit, func() {
		c.isSilent.Store(true)
		_ = c.socket.Close() // the pending call reports it
	})
	defer timer.Stop()
	return c.explainSilence(wait())
}

// explainSilence replaces the errors that follow from a disconnect by await.
func (c *sshConnection) explainSilence(err error) error {
	if err != nil && c.isSilent.Load() {
		return &silence.Error{Peer: c.address, Limit: silence.Limit}
	}
	return err
}

// awaitedReader reads the output of a command with await.
type awaitedReader struct {
	conn   *sshConnection
	output io.Reader
}

func (r awaitedReader) Read(p []byte) (n int, err error) {
	err = r.conn.await(func() error {
		n, err = r.output.Read(p)
		return err
	})
	return n, err
}

// connectSSH returns a connection that ends with ctx.
func connectSSH(ctx context.Context, a Access) (connection, error) {
	config, err := sshConfig(a)
	if err != nil {
		return nil, err
	}
	address := net.JoinHostPort(a.URL.Hostname(), cmp.Or(a.URL.Port(), "22"))
	tcp, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = tcp.Close() }) // the pending read reports it

	c := &sshConnection{command: uploadPackCommand(a.URL.Path), socket: tcp, address: address}
	if err := c.await(func() error { return c.logIn(config) }); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *sshConnection) logIn(config *ssh.ClientConfig) error {
	conn, channels, requests, err := ssh.NewClientConn(c.socket, c.address, config)
	if err != nil {
		return fmt.Errorf("%w; check host_keys, and that the key in credentials may read the repository", err)
	}
	c.Client = ssh.NewClient(conn, channels, requests)
	return nil
}

func uploadPackCommand(path string) string {
	if strings.HasPrefix(path, "/~") { // a home directory
		path = path[1:]
	}
	return "git-upload-pack '" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

var pemParts = regexp.MustCompile(`(-----BEGIN [A-Z ]*PRIVATE KEY-----)([A-Za-z0-9+/=\s]+)(-----END [A-Z ]+-----)`)

func parsePrivateKey(text string) (ssh.Signer, error) {
	if strings.HasPrefix(text, "PuTTY-User-Key-File-") {
		return nil, errors.New("this is a key of PuTTY; convert it with puttygen KEY.ppk -O private-openssh -o KEY")
	}
	if _, err := ParseKeys([]string{text}); err == nil {
		return nil, errors.New("this is a public key; use the file without .pub")
	}
	if parts := pemParts.FindStringSubmatch(text); parts != nil {
		// YAML indents the lines, and a field of a form joins them
		text = parts[1] + "\n" + strings.Join(strings.Fields(parts[2]), "\n") + "\n" + parts[3]
	}
	return ssh.ParsePrivateKey([]byte(text))
}

func sshConfig(a Access) (*ssh.ClientConfig, error) {
	signer, err := parsePrivateKey(a.Secret)
	if err != nil {
		return nil, fmt.Errorf("the credentials must be a private SSH key without a passphrase: %w", err)
	}
	trusted, err := ParseKeys(a.HostKeys)
	if err != nil {
		return nil, err
	}
	config := &ssh.ClientConfig{
		User: cmp.Or(a.Username, a.URL.User.Username(), "git"), Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			if !trusted.hasSSH(key) {
				return fmt.Errorf("the server has the unknown key %s", ssh.FingerprintSHA256(key))
			}
			return nil
		},
	}
	for _, key := range trusted.ssh { // a server with several keys must use one of a declared type
		if key.Type() == ssh.KeyAlgoRSA {
			config.HostKeyAlgorithms = append(config.HostKeyAlgorithms, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			config.HostKeyAlgorithms = append(config.HostKeyAlgorithms, key.Type())
		}
	}
	return config, nil
}

// uploadPack is one run of git-upload-pack, which answers one request.
type uploadPack struct {
	io.Reader
	io.Closer
	stdin io.Writer
	refs  *packp.AdvRefs
}

// start runs the command and reads the references.
func (c *sshConnection) start() (*uploadPack, error) {
	var session *ssh.Session
	err := c.await(func() (err error) {
		session, err = c.NewSession()
		return err
	})
	if err != nil {
		return nil, err
	}
	stdin, inErr := session.StdinPipe()
	stdout, outErr := session.StdoutPipe()
	stderr, errErr := session.StderrPipe()
	err = c.await(func() error { return errors.Join(inErr, outErr, errErr, session.Start(c.command)) })
	if err != nil {
		_ = session.Close() // it may have ended already
		return nil, err
	}

	output := bufio.NewReader(awaitedReader{c, stdout})
	run := &uploadPack{Reader: output, Closer: session, stdin: stdin, refs: packp.NewAdvRefs()}
	if err := run.refs.Decode(limitedBody(run, maxRefsBytes)); err != nil {
		_ = session.Close() // it may have ended already
		if message, _ := io.ReadAll(io.LimitReader(awaitedReader{c, stderr}, maxStderr)); len(message) > 0 &&
			errors.Is(err, packp.ErrEmptyInput) {
			return nil, fmt.Errorf("the server answers: %s", strings.TrimSpace(string(message)))
		}
		return nil, c.explainSilence(err)
	}
	return run, nil
}

// AdvertisedReferencesContext implements connection.
func (c *sshConnection) AdvertisedReferencesContext(context.Context) (*packp.AdvRefs, error) {
	run, err := c.start()
	if err != nil {
		return nil, err
	}
	defer run.Close() //nolint:errcheck // read only
	return run.refs, pktline.NewEncoder(run.stdin).Flush()
}

// UploadPack implements connection.
func (c *sshConnection) UploadPack(
	_ context.Context, request *packp.UploadPackRequest,
) (*packp.UploadPackResponse, error) {
	run, err := c.start()
	if err != nil {
		return nil, err
	}
	response := packp.NewUploadPackResponse(request)
	if err = errors.Join(request.UploadRequest.Encode(run.stdin),
		pktline.NewEncoder(run.stdin).EncodeString("done\n")); err == nil {
		err = response.Decode(run)
	}
	if err != nil {
		_ = run.Close() // it may have ended already
		return nil, err
	}
	return response, nil
}
