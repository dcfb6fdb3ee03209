package forge

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Webhook is a request of a forge. Its body is only authenticated, never parsed: the repository itself tells what has changed.
type Webhook struct {
	Signature string // GitHub and Gitea: the HMAC-SHA256 of the body, in hexadecimal digits
	Token     string // GitLab: the secret itself
	Body      []byte
}

// IsAuthentic reports whether the sender of the webhook knows the secret.
func (w Webhook) IsAuthentic(secret string) bool {
	sign := func(data []byte) []byte {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write(data)
		return mac.Sum(nil)
	}
	switch {
	case secret == "":
		return false
	case w.Signature == "":
		return hmac.Equal(sign([]byte(w.Token)), sign([]byte(secret))) // the time does not tell the secret's length
	}
	signature, err := hex.DecodeString(strings.TrimPrefix(w.Signature, "sha256="))
	return err == nil && hmac.Equal(signature, sign(w.Body))
}
