package outbound

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	bundleVariable   = "SSL_CERT_FILE"
	dirsVariable     = "SSL_CERT_DIR"
	requestsVariable = "REQUESTS_CA_BUNDLE"
	nodeVariable     = "NODE_EXTRA_CA_CERTS"

	// These files are in the data directory.
	bundleFile = "outbound-ca.pem"
	aloneFile  = "outbound-ca.alone.pem"

	systemDirs = "/etc/ssl/certs:/etc/pki/tls/certs"
)

var (
	// programVariables each name a file of certificates, which some programs read instead of SSL_CERT_FILE.
	programVariables = []string{"AWS_CA_BUNDLE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO", requestsVariable, nodeVariable}
	trustVariables   = append([]string{bundleVariable, dirsVariable}, programVariables...)

	caFile atomic.Value // see CAFile
)

// systemBundles are the files with all trusted certificates on Debian, old and new RHEL, SUSE and Alpine. Go has no
// function that lists the certificates of the system.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
}

// checkCertificates accepts only certificates. The audit log shows the setting, so it must never have a key.
func checkCertificates(text string) error {
	count := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			return fmt.Errorf("outbound.ca has a %s; keep only the certificates", block.Type)
		}
		count++
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return fmt.Errorf("certificate %d of outbound.ca: %w", count, err)
		}
	}

	// The decoder silently skips a block that is cut or indented.
	if count == 0 || count != strings.Count(text, "-----BEGIN") {
		return errors.New(`outbound.ca must be the whole text of certificates in PEM; ` +
			`in a directory of settings, file("NAME") reads it`)
	}
	return nil
}

// readBundle returns the file with the certificates that this process trusts. A minimal system has none.
func readBundle() []byte {
	paths := systemBundles
	if path := os.Getenv(bundleVariable); path != "" {
		paths = []string{path}
	}

	for _, path := range paths {
		if bundle, err := os.ReadFile(path); err == nil {
			return bundle
		}
	}
	return nil
}

// exportCA adds the certificates of ca to each variable that tells a program what to trust.
func exportCA(dataDir, ca string) error {
	bundle, err := writeBundle(dataDir, bundleFile, readBundle(), ca)
	if err != nil {
		return err
	}

	// A node with a full disk must start. Without room for a further file, a program keeps what it trusted before.
	alone, err := writeBundle(dataDir, aloneFile, nil, ca)
	if err != nil {
		alone = ""
	}
	caFile.Store(alone)

	// Python's requests and Node.js do not read SSL_CERT_FILE.
	values := map[string]string{bundleVariable: bundle, requestsVariable: bundle, nodeVariable: alone}
	for _, name := range programVariables {
		path := os.Getenv(name)
		if path == "" {
			continue
		}

		values[name] = path
		certificates, err := os.ReadFile(path)
		if err != nil {
			continue // the program reports it
		}
		if both, err := writeBundle(dataDir, "outbound-ca."+name+".pem", certificates, ca); err == nil {
			values[name] = both
		}
	}

	for name, value := range values {
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("setting %s: %w", name, err)
		}
	}
	return nil
}

// CAFile returns a file that has only the certificates of outbound.ca; empty: this process has none. It is for a
// program that is told by an argument what to trust.
func CAFile() string {
	path, _ := caFile.Load().(string) // not set before Export
	return path
}

// writeBundle returns a file with the trusted certificates and those of ca. Programs read only one such file.
func writeBundle(dataDir, name string, trusted []byte, ca string) (string, error) {
	path, err := filepath.Abs(filepath.Join(dataDir, name))
	if err != nil {
		return "", err
	}

	own := []byte("\n# outbound.ca\n" + ca + "\n")
	wanted := slices.Concat(trusted, own)
	stored, _ := os.ReadFile(path) // the first start has none
	if bytes.Equal(stored, wanted) {
		return path, nil
	}

	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return "", err
	}

	// A node with a full disk must start, also after an update of the system's certificates.
	if err := durable.WriteFile(path, wanted, 0o644); err != nil && !bytes.HasSuffix(stored, own) {
		return "", err
	}
	return path, nil
}

// Fingerprint changes with the proxy and the certificates that a new child process would use, wherever they were set.
// It allows guessing the proxy's password, so it must stay in the data directory.
func Fingerprint() string {
	hash := sha256.New()
	fmt.Fprintf(hash, "%q%s", Environment(), readBundle())

	// What this process cannot read, its children do not trust either.
	for _, dir := range filepath.SplitList(cmp.Or(os.Getenv(dirsVariable), systemDirs)) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			certificates, _ := os.ReadFile(filepath.Join(dir, entry.Name()))
			hash.Write(certificates)
		}
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}
