package forge

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"net/url"
	"slices"
	"strings"
)

// Webhook is a request of a forge. Its body is only authenticated, never parsed: the repository itself tells what has
// changed. So a replayed request causes only a poll.
type Webhook struct {
	Signature string // GitHub and Gitea: the HMAC-SHA256 of the body, in hexadecimal digits
	Token     string // GitLab with a secret token: the secret itself
	// GitLab with a signing token: the headers of https://www.standardwebhooks.com.
	ID, Timestamp, Signatures string

	Body []byte
}

// IsAuthentic reports whether the sender of the webhook knows the secret.
func (w Webhook) IsAuthentic(secret string) bool {
	return secret != "" && (w.hasSignature([]byte(secret)) || w.hasToken([]byte(secret)) || w.hasStandardSignature(secret))
}

func (w Webhook) hasSignature(secret []byte) bool {
	signature, err := hex.DecodeString(strings.TrimPrefix(w.Signature, "sha256="))
	if err != nil {
		return false
	}
	if hmac.Equal(signature, sign(secret, w.Body)) {
		return true
	}
	encoded, isForm := bytes.CutPrefix(w.Body, []byte("payload=")) // of a form, Gitea signs only the value
	payload, err := url.QueryUnescape(string(encoded))
	return isForm && err == nil && hmac.Equal(signature, sign(secret, []byte(payload)))
}

// hasToken compares digests, so that the time does not tell the length of the secret.
func (w Webhook) hasToken(secret []byte) bool {
	return hmac.Equal(sign(secret, []byte(w.Token)), sign(secret, secret))
}

func (w Webhook) hasStandardSignature(secret string) bool {
	encoded, isKey := strings.CutPrefix(secret, "whsec_")
	key, err := base64.StdEncoding.DecodeString(encoded)
	if !isKey || err != nil || len(key) == 0 {
		return false
	}
	want := "v1," + base64.StdEncoding.EncodeToString(sign(key, []byte(w.ID+"."+w.Timestamp+"."), w.Body))
	return slices.ContainsFunc(strings.Fields(w.Signatures), func(sent string) bool {
		return hmac.Equal([]byte(sent), []byte(want))
	})
}

func sign(key []byte, parts ...[]byte) []byte {
	mac := hmac.New(sha256.New, key)
	for _, part := range parts {
		mac.Write(part)
	}
	return mac.Sum(nil)
}
