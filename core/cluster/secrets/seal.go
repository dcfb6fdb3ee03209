package secrets

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"github.com/instarhq/instar/core"
)

const (
	keyBytes = 32
	// block hides the length of short values: the encrypted text has a multiple of this length.
	block = 256
)

// seal encrypts a value. It authenticates the secret and the number, so that no other value can replace it.
func seal(key []byte, v *core.SecretValue, data []byte) ([]byte, error) {
	aead, err := aeadOf(key)
	if err != nil {
		return nil, err
	}
	padded := make([]byte, (4+len(data)+block-1)/block*block)
	binary.BigEndian.PutUint32(padded, uint32(len(data))) //nolint:gosec // at most core.MaxSecretBytes
	copy(padded[4:], data)
	return aead.Seal(nil, nil, padded, about(v)), nil
}

// open decrypts a value.
func open(key []byte, v *core.SecretValue) ([]byte, error) {
	aead, err := aeadOf(key)
	if err != nil {
		return nil, err
	}
	padded, err := aead.Open(nil, nil, v.Sealed, about(v))
	if err != nil || len(padded) < 4 || int64(binary.BigEndian.Uint32(padded)) > int64(len(padded)-4) {
		return nil, core.Errorf(core.CodeCorrupt, "value %d of secret %q does not decrypt with its key",
			v.Number, v.Secret).WithObject(core.KindSecret, v.Secret)
	}
	return padded[4 : 4+binary.BigEndian.Uint32(padded)], nil
}

func about(v *core.SecretValue) []byte { return []byte("instar secret\n" + v.Secret + "\n" + v.ID) }

// aeadOf returns AES-256-GCM, which puts its random nonce before the encrypted text.
func aeadOf(key []byte) (cipher.AEAD, error) {
	c, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("key of a secret: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(c)
}

func newKey() []byte {
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // never fails
	return key
}
