package backupindex

import (
	"bytes"
	"fmt"

	"filippo.io/age"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

// Secret is the value of core.BackupSecret. Each node gets it, so it has a password for the nodes, and not the
// operator's. Only that one opens the secrets in a backup.
type Secret struct {
	Access restic.Access `json:"access"`
	// Recipient is the age key to which a backup encrypts the keys of secrets. LockedKey is its private half, encrypted
	// with the operator's password.
	Recipient string `json:"recipient"`
	LockedKey []byte `json:"locked_key"`
}

// workFactor makes scrypt use 64 MiB. More would not help, because restic's key for the same password is no harder.
const workFactor = 16

// NewKey sets Recipient and LockedKey.
func (s *Secret) NewKey(password string) error {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	lock, err := age.NewScryptRecipient(password)
	if err != nil {
		return err
	}
	lock.SetWorkFactor(workFactor)
	var locked bytes.Buffer
	w, err := age.Encrypt(&locked, lock)
	if err != nil {
		return err
	}
	fmt.Fprintln(w, key) // Close reports the error
	err = w.Close()
	s.Recipient, s.LockedKey = key.Recipient().String(), locked.Bytes()
	return err
}

// UnlockKey decrypts the content of KeyFile.
func UnlockKey(locked []byte, password string) ([]age.Identity, error) {
	lock, err := age.NewScryptIdentity(password)
	if err != nil {
		return nil, err
	}
	text, err := age.Decrypt(bytes.NewReader(locked), lock)
	if err != nil {
		return nil, core.Errorf(core.CodeInvalid, "this password opens the repository, but not the secrets of the backup").
			WithHint("use the password that `instar backup init` got before that backup, or give -without-secrets")
	}
	return age.ParseIdentities(text)
}
