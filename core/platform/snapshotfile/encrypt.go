package snapshotfile

import (
	"bufio"
	"errors"
	"io"

	"filippo.io/age"

	"github.com/instarhq/instar/core"
)

// ageIntro is the beginning of every file of age.
const ageIntro = "age-encryption.org/"

// ErrEncrypted is in the error of Open for an encrypted file. Only the client decrypts, because the cluster never has
// the recovery key.
var ErrEncrypted = errors.New("the snapshot is encrypted")

// IsEncrypted reports whether a file is encrypted, without consuming any of it.
func IsEncrypted(file *bufio.Reader) bool {
	start, _ := file.Peek(len(ageIntro)) // a shorter file is not
	return string(start) == ageIntro
}

// Encrypt passes what write writes to w, encrypted with age to the public part of a recovery key. After an error, the
// result lacks its end and does not decrypt.
func Encrypt(w io.Writer, recipient string, write func(io.Writer) error) error {
	to, err := age.ParseX25519Recipient(recipient)
	if err != nil {
		return err
	}
	plain, err := age.Encrypt(w, to)
	if err != nil {
		return err
	}
	if err := write(plain); err != nil {
		return err
	}
	return plain.Close()
}

// Decrypt returns the content of an encrypted file.
func Decrypt(file io.Reader, identities []age.Identity) (io.Reader, error) {
	plain, err := age.Decrypt(file, identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, core.Errorf(core.CodeDenied, "the snapshot is encrypted to another recovery key").
			WithHint("use the one that the cluster had when the snapshot was taken")
	}
	if err != nil {
		return nil, damaged(err)
	}
	return plain, nil
}
