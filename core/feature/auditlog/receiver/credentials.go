package receiver

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/textfile"
)

// Credentials are the files with which a node authenticates to a receiver, in one directory per stream. They are read
// again for each delivery, so that renewed ones are used immediately.
type Credentials struct {
	Dir  string
	Node string // name of the node, for error messages
}

// CredentialsOf returns the credentials of a stream. dir is the directory for all streams of the node.
func CredentialsOf(dir, stream, node string) Credentials {
	return Credentials{Dir: filepath.Join(dir, stream), Node: node}
}

// The names of the files. All are optional.
const (
	fileToken  = "token"    // a webhook's bearer token
	fileSecret = "secret"   // signs the requests to a webhook
	fileCA     = "ca.pem"   // the CA of the receiver, if the system does not trust it
	fileCert   = "cert.pem" // the client certificate
	fileKey    = "key.pem"
	// fileURL has the whole address of a webhook, if a part of it is secret, as with many chat systems.
	fileURL      = "url"
	filePassword = "password" // of the user of a mail server
)

// Names returns the names of the existing files, sorted.
func (c Credentials) Names() []string {
	var names []string
	for _, name := range []string{fileCA, fileCert, fileKey, filePassword, fileSecret, fileToken, fileURL} {
		if _, err := os.Stat(filepath.Join(c.Dir, name)); err == nil {
			names = append(names, name)
		}
	}
	return names
}

// Lacks returns an error if a file is missing that the node which sent the stream before has had.
func (c Credentials) Lacks(known []string) error {
	have := c.Names()
	for _, name := range known {
		if !slices.Contains(have, name) {
			return core.Errorf(core.CodeDenied, "node %s has no %s, which the leader before had",
				c.Node, filepath.Join(c.Dir, name)).
				WithHint("put the same files on every voter; if it is no longer needed, set the stream again")
		}
	}
	return nil
}

// read returns the content of a file without the last line end; nil if the file does not exist.
func (c Credentials) read(name string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(c.Dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.Node, err)
	}
	if text, err := textfile.Decode(data); err == nil { // otherwise it is a password in another encoding
		data = text
	}
	return bytes.TrimSpace(data), nil
}

// tls returns the TLS configuration for a connection to the host.
func (c Credentials) tls(host string) (*tls.Config, error) {
	config := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	authority, err := c.read(fileCA)
	if err != nil {
		return nil, err
	}
	if authority != nil {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(authority) {
			return nil, core.Errorf(core.CodeInvalid, "node %s: %s holds no certificate in PEM",
				c.Node, filepath.Join(c.Dir, fileCA))
		}
	}
	cert, err := c.read(fileCert)
	if err != nil || cert == nil {
		return config, err
	}
	key, err := c.read(fileKey)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "node %s: %s and %s in %s do not belong together: %w",
			c.Node, fileCert, fileKey, c.Dir, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}
