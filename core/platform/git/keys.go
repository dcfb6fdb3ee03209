package git

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// Keys are trusted public keys.
type Keys struct {
	ssh []ssh.PublicKey
	pgp openpgp.EntityList
}

var (
	pgpBlock = regexp.MustCompile(`(?s)-----BEGIN PGP PUBLIC KEY BLOCK-----.*?-----END PGP PUBLIC KEY BLOCK-----`)
	// ssh2Block matches the format of RFC 4716, in which PuTTYgen saves public keys. The group is the key.
	ssh2Block = regexp.MustCompile(
		`---- BEGIN SSH2 PUBLIC KEY ----\s+(?:[\w-]+:(?:.*\\\r?\n)*.*\s+)*([A-Za-z0-9+/=\s]+)---- END SSH2 PUBLIC KEY ----`)
	// gitNamespace matches the only option of allowed_signers that restricts nothing here.
	gitNamespace = regexp.MustCompile(`(?i:\snamespaces)="([^"]*,)?git(,[^"]*)?"`)
	// restriction matches the markers of known_hosts, and the other options of allowed_signers.
	restriction = regexp.MustCompile(`(?i)^@[a-z-]+|\b(cert-authority|valid-after|valid-before|namespaces)\b`)
)

// ParseKeys reads armoured OpenPGP keys, and SSH keys in the formats of *.pub, RFC 4716, known_hosts and
// allowed_signers. Each text has one key or more. Options and markers such as valid-before and @revoked are errors,
// because they would have no effect.
func ParseKeys(texts []string) (*Keys, error) {
	k := &Keys{}
	for i, text := range texts {
		if err := k.add(text); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return k, nil
}

func (k *Keys) add(text string) error {
	before := len(k.ssh) + len(k.pgp)
	for _, block := range pgpBlock.FindAllString(text, -1) {
		entities, err := openpgp.ReadArmoredKeyRing(strings.NewReader(block))
		if err != nil {
			return err
		}
		k.pgp = append(k.pgp, entities...)
	}
	for _, block := range ssh2Block.FindAllStringSubmatch(text, -1) {
		// a damaged key is rejected below
		data, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(block[1]), ""))
		key, err := ssh.ParsePublicKey(data)
		if err != nil {
			return err
		}
		k.ssh = append(k.ssh, key)
	}
	for line := range strings.Lines(ssh2Block.ReplaceAllString(pgpBlock.ReplaceAllString(text, ""), "")) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := k.addSSH(gitNamespace.ReplaceAllString(line, "")); err != nil {
			return err
		}
	}
	if len(k.ssh)+len(k.pgp) == before {
		return errors.New("it contains no key")
	}
	return nil
}

// addSSH reads a line with one key. Its errors do not quote the line, which may be a secret in the wrong place.
func (k *Keys) addSSH(line string) error {
	key, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
	switch {
	case err != nil && restriction.MatchString(line):
		return fmt.Errorf("a line has %s, which instar does not support: declare only plain keys",
			restriction.FindString(line))
	case err != nil && strings.Contains(line, "SHA256:"):
		return errors.New(`a line has a fingerprint: declare the whole public key ("ssh-ed25519 AAAA…")`)
	case err != nil:
		return errors.New(
			`expected a public SSH key without options ("ssh-ed25519 AAAA…"), or the output of gpg --export --armor`)
	case strings.Contains(comment, " AAAA"):
		return errors.New("a line has several keys: put each key on its own line")
	}
	k.ssh = append(k.ssh, key)
	return nil
}

func (k *Keys) hasSSH(key ssh.PublicKey) bool {
	return slices.ContainsFunc(k.ssh, func(trusted ssh.PublicKey) bool {
		return bytes.Equal(trusted.Marshal(), key.Marshal())
	})
}

// Verify returns the fingerprint of the trusted key that has signed a commit.
func (k *Keys) Verify(c *Commit) (fingerprint string, err error) {
	signature := c.commit.PGPSignature // of any format
	if signature == "" {
		return "", errors.New("the commit is not signed")
	}
	signed := &plumbing.MemoryObject{}
	if err := c.commit.EncodeWithoutSignature(signed); err != nil {
		return "", err
	}
	content, err := signed.Reader()
	if err != nil {
		return "", err
	}
	switch {
	case strings.HasPrefix(signature, "-----BEGIN SSH SIGNATURE-----"):
		return k.verifySSH(content, signature)
	case strings.HasPrefix(signature, "-----BEGIN SIGNED MESSAGE-----"):
		return "", errors.New("the commit has an X.509 signature, but instar verifies only those of SSH and OpenPGP keys")
	}
	signer, err := openpgp.CheckArmoredDetachedSignature(k.pgp, content, strings.NewReader(signature), nil)
	switch {
	case errors.Is(err, pgperrors.ErrUnknownIssuer):
		return "", errors.New("the commit is signed with an OpenPGP key that is not in signed_by")
	case errors.Is(err, pgperrors.ErrKeyExpired):
		return "", fmt.Errorf("the key %X in signed_by has expired: if it was extended, export it again",
			signer.PrimaryKey.Fingerprint)
	case errors.Is(err, pgperrors.ErrSignatureExpired):
		return "", errors.New(
			"the signature of the commit has expired, or is dated in the future: check the clock of its author")
	case err != nil:
		return "", fmt.Errorf("the signature of the commit is invalid: %w", err)
	}
	return fmt.Sprintf("%X", signer.PrimaryKey.Fingerprint), nil
}

func (k *Keys) verifySSH(content io.Reader, armoured string) (fingerprint string, err error) {
	signature, err := sshsig.Unarmor([]byte(armoured))
	if err == nil {
		err = sshsig.Verify(content, signature, signature.PublicKey, signature.HashAlgorithm, "git")
	}
	if err != nil {
		return "", fmt.Errorf("the signature of the commit is invalid: %w", err)
	}
	fingerprint = ssh.FingerprintSHA256(signature.PublicKey)
	if !k.hasSSH(signature.PublicKey) {
		return "", fmt.Errorf("the commit is signed with the key %s, which is not in signed_by", fingerprint)
	}
	return fingerprint, nil
}
