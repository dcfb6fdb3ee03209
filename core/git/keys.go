package git

import (
	"bytes"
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
	// gitNamespace matches the only option of allowed_signers that restricts nothing here.
	gitNamespace = regexp.MustCompile(`\snamespaces="git"`)
)

// ParseKeys reads armoured OpenPGP keys, and SSH keys in the formats of *.pub, known_hosts and allowed_signers. Each text has one key or
// more. Options and markers such as valid-before and @revoked are errors, because they would have no effect.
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
	for line := range strings.Lines(pgpBlock.ReplaceAllString(text, "")) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, comment, _, _, err := ssh.ParseAuthorizedKey([]byte(gitNamespace.ReplaceAllString(line, "")))
		if err != nil {
			return errors.New(`expected a public SSH key without options ("ssh-ed25519 AAAA…"), or the output of gpg --export --armor`)
		}
		if strings.Contains(comment, " AAAA") {
			return errors.New("a line has several keys: put each key on its own line")
		}
		k.ssh = append(k.ssh, key)
	}
	if len(k.ssh)+len(k.pgp) == before {
		return errors.New("it contains no key")
	}
	return nil
}

func (k *Keys) hasSSH(key ssh.PublicKey) bool {
	return slices.ContainsFunc(k.ssh, func(trusted ssh.PublicKey) bool { return bytes.Equal(trusted.Marshal(), key.Marshal()) })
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
	if strings.HasPrefix(signature, "-----BEGIN SSH SIGNATURE-----") {
		return k.verifySSH(content, signature)
	}
	signer, err := openpgp.CheckArmoredDetachedSignature(k.pgp, content, strings.NewReader(signature), nil)
	if errors.Is(err, pgperrors.ErrUnknownIssuer) {
		return "", errors.New("the commit is signed with an OpenPGP key that is not in signed_by")
	}
	if err != nil {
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
