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
	"time"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"golang.org/x/crypto/ssh"
)

// maxStderr is how many bytes of a server's error message are kept.
const maxStderr = 500

// sshConnection runs git-upload-pack over SSH. The transport of go-git is not used, because it reads ~/.ssh/config, and
// because its handshake cannot be cancelled.
type sshConnection struct {
	*ssh.Client
	command string
}

// connectSSH returns a connection that ends with ctx.
func connectSSH(ctx context.Context, a Access) (connection, error) {
	config, err := sshConfig(a)
	if err != nil {
		return nil, err
	}
	address := net.JoinHostPort(a.URL.Hostname(), cmp.Or(a.URL.Port(), "22"))
	tcp, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	disconnect := func() { _ = tcp.Close() } // the pending read reports it
	context.AfterFunc(ctx, disconnect)
	defer time.AfterFunc(answerTimeout, disconnect).Stop()
	conn, channels, requests, err := ssh.NewClientConn(tcp, address, config)
	if err != nil {
		return nil, fmt.Errorf("%w; check host_keys, and that the key in credentials may read the repository", err)
	}
	path := a.URL.Path
	if strings.HasPrefix(path, "/~") { // a home directory
		path = path[1:]
	}
	return &sshConnection{
		ssh.NewClient(conn, channels, requests), "git-upload-pack '" + strings.ReplaceAll(path, "'", `'\''`) + "'",
	}, nil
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
	session, err := c.NewSession()
	if err != nil {
		return nil, err
	}
	stdin, inErr := session.StdinPipe()
	stdout, outErr := session.StdoutPipe()
	stderr, errErr := session.StderrPipe()
	if err := errors.Join(inErr, outErr, errErr, session.Start(c.command)); err != nil {
		return nil, errors.Join(err, session.Close())
	}
	run := &uploadPack{Reader: bufio.NewReader(stdout), Closer: session, stdin: stdin, refs: packp.NewAdvRefs()}
	if err := run.refs.Decode(limitedBody(run, maxRefsBytes)); err != nil {
		_ = session.Close() // it may have ended already
		if message, _ := io.ReadAll(io.LimitReader(stderr, maxStderr)); len(message) > 0 &&
			errors.Is(err, packp.ErrEmptyInput) {
			return nil, fmt.Errorf("the server answers: %s", strings.TrimSpace(string(message)))
		}
		return nil, err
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
