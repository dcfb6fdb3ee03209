// Package token makes and reads the text of join tokens, by which machines become members, and of API tokens. Each is
// one word of letters, digits and underscores, so that a double click selects it and a shell needs no quotes. A
// checksum finds mistyped and truncated ones.
//
//	instar_…      API token      base32(version, id, secret, checksum)
//	instarjoin_…  join token     base32(version, id, secret, digest of the CA, addresses, checksum)
//
// A secret has 256 random bits, so storing its SHA-256 is safe without a slow hash.
package token

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
)

const (
	apiPrefix  = "instar_"
	joinPrefix = "instarjoin_"

	version  = 1
	idBytes  = 8
	sumBytes = 4
	// maxText is the maximum length of a token in bytes.
	maxText = 4096
)

// Secret is 256 random bits. It does not print.
type Secret [32]byte

// NewSecret makes a secret.
func NewSecret() (Secret, error) {
	var s Secret
	if _, err := rand.Read(s[:]); err != nil {
		return s, fmt.Errorf("make a secret: %w", err)
	}
	return s, nil
}

// Digest returns the stored form of the secret.
func (s Secret) Digest() core.Digest { return core.DigestBytes(s[:]) }

// Matches compares the secret with a stored digest in constant time.
func (s Secret) Matches(stored core.Digest) bool {
	return subtle.ConstantTimeCompare([]byte(s.Digest()), []byte(stored)) == 1
}

// String keeps the secret out of logs and messages.
func (Secret) String() string { return "(secret)" }

// GoString keeps the secret out of %#v.
func (Secret) GoString() string { return "(secret)" }

// Format keeps the secret out of every other verb.
func (Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("(secret)")) }

// NewID makes the id of a Token or a JoinToken object: 16 hexadecimal digits. It is not secret.
func NewID() (string, error) {
	var id [idBytes]byte
	if _, err := rand.Read(id[:]); err != nil {
		return "", fmt.Errorf("make an id: %w", err)
	}
	return hex.EncodeToString(id[:]), nil
}

// API is the content of an API token.
type API struct {
	ID     string // of the Token object
	Secret Secret
}

// NewAPI makes an API token.
func NewAPI() (API, error) {
	id, err := NewID()
	if err != nil {
		return API{}, err
	}
	secret, err := NewSecret()
	return API{ID: id, Secret: secret}, err
}

// Text returns the text of the token.
func (t API) Text() string {
	return apiPrefix + encode(apiPrefix, append(rawID(t.ID), t.Secret[:]...))
}

// ParseAPI reads the text of an API token.
func ParseAPI(text string) (API, error) {
	payload, err := decode("API token", apiPrefix, text)
	if err != nil {
		return API{}, err
	}
	if len(payload) != idBytes+len(Secret{}) {
		return API{}, errDamaged("API token")
	}
	t := API{ID: hex.EncodeToString(payload[:idBytes])}
	copy(t.Secret[:], payload[idBytes:])
	return t, nil
}

func rawID(id string) []byte {
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != idBytes {
		panic(fmt.Sprintf("token: %q is not an id of NewID", id)) // a bug: ids are made here
	}
	return raw
}

var encoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

func encode(prefix string, payload []byte) string {
	data := append([]byte{version}, payload...)
	return encoding.EncodeToString(append(data, checksum(prefix, data)...))
}

func checksum(prefix string, data []byte) []byte {
	sum := sha256.Sum256(append([]byte(prefix), data...))
	return sum[:sumBytes]
}

// decode checks prefix, checksum and version. Errors do not contain the text, because it may be a secret.
func decode(what, prefix, text string) ([]byte, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if text == "" {
		return nil, core.Errorf(core.CodeInvalid, "the %s is empty", what)
	}
	body, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return nil, core.Errorf(core.CodeInvalid, "this is not a valid %s: it must begin with %s", what, prefix)
	}
	if len(text) > maxText {
		return nil, core.Errorf(core.CodeInvalid, "this is not a valid %s: it has more than %d characters", what, maxText)
	}
	data, err := encoding.DecodeString(body)
	// Spare bits and characters at the end would make several texts of one token.
	if err != nil || len(data) <= 1+sumBytes || encoding.EncodeToString(data) != body {
		return nil, errDamaged(what)
	}
	data, sum := data[:len(data)-sumBytes], data[len(data)-sumBytes:]
	if subtle.ConstantTimeCompare(sum, checksum(prefix, data)) != 1 {
		return nil, errDamaged(what)
	}
	if data[0] != version {
		return nil, core.Errorf(core.CodeUnsupported, "this %s has version %d, this instar knows version %d",
			what, data[0], version).
			WithHint("use the version of instar that made it, or a newer one")
	}
	return data[1:], nil
}

func errDamaged(what string) error {
	return core.Errorf(core.CodeInvalid, "the %s is incomplete or mistyped: its checksum does not match", what).
		WithHint("copy the whole token again, in one line")
}
