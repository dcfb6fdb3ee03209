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
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	bundleVariable = "SSL_CERT_FILE"
	dirsVariable   = "SSL_CERT_DIR"

	bundleFile = "outbound-ca.pem" // in the data directory
	systemDirs = "/etc/ssl/certs:/etc/pki/tls/certs"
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

// writeBundle returns a file with the trusted certificates and those of ca. Programs read only one such file.
func writeBundle(dataDir, ca string) (string, error) {
	path, err := filepath.Abs(filepath.Join(dataDir, bundleFile))
	if err != nil {
		return "", err
	}

	own := []byte("\n# outbound.ca\n" + ca + "\n")
	wanted := append(readBundle(), own...)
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
