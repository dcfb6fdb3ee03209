package forge

import "testing"

func TestWebhook(t *testing.T) {
	// The example in GitHub's documentation, "Validating webhook deliveries".
	const secret, signature = "It's a Secret to Everybody", "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
	body := []byte("Hello, World!")
	for _, c := range []struct {
		hook   Webhook
		secret string
		want   bool
	}{
		{Webhook{Signature: "sha256=" + signature, Body: body}, secret, true},
		{Webhook{Signature: signature, Body: body}, secret, true},
		{Webhook{Token: secret}, secret, true},
		{Webhook{Signature: signature, Body: body[1:]}, secret, false},
		{Webhook{Signature: "sha256=", Body: body}, secret, false},
		{Webhook{Token: secret[1:]}, secret, false},
		{Webhook{}, secret, false},
		{Webhook{}, "", false},
	} {
		if got := c.hook.IsAuthentic(c.secret); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
