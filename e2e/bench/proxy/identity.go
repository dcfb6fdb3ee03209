package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core/platform/identity/ca"
)

// The nodes between which the relays carry requests. The certificate of the first also serves for TLS to clients.
const (
	nearNode = "n1"
	farNode  = "n2"
)

// bundlePath returns the file with both the certificate and the key for clients.
func bundlePath(dir string) string { return filepath.Join(dir, nearNode, "bundle.pem") }

// writeIdentities makes a directory for each node, as instard does.
func writeIdentities(dir string) error {
	authority, err := ca.New("bench", "0123456789abcdef", time.Now())
	if err != nil {
		return err
	}
	return errors.Join(writeIdentity(dir, nearNode, authority), writeIdentity(dir, farNode, authority))
}

func writeIdentity(dir, node string, authority *ca.CA) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return err
	}
	issued, err := authority.SignNode([]byte(encode("CERTIFICATE REQUEST", request)), node, time.Now())
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	err = errors.Join(err, os.Mkdir(filepath.Join(dir, node), 0o700))
	secret := encode("PRIVATE KEY", der)
	for name, text := range map[string]string{
		"node.key": secret, "node.crt": issued.PEM, "ca.crt": authority.PEM(), "bundle.pem": issued.PEM + secret,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, node, name), []byte(text), 0o600))
	}
	return err
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
