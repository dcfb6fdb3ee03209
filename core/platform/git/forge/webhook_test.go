package forge

import "testing"

func TestWebhook(t *testing.T) {
	// The example in GitHub's documentation, "Validating webhook deliveries".
	const secret = "It's a Secret to Everybody"
	const signature = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
	body := []byte("Hello, World!")
	// The example of Standard Webhooks.
	const key, signed = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	standard := func(timestamp, signatures string) Webhook {
		return Webhook{
			ID: "msg_p5jXN8AQM9LWM0D4loKWxJek", Timestamp: timestamp, Signatures: signatures,
			Body: []byte(`{"test": 2432232314}`),
		}
	}
	for _, c := range []struct {
		hook   Webhook
		secret string
		want   bool
	}{
		{Webhook{Signature: "sha256=" + signature, Body: body}, secret, true},
		{Webhook{Signature: signature, Body: body}, secret, true},
		{Webhook{Signature: signature, Body: []byte("payload=Hello%2C+World%21")}, secret, true},
		{Webhook{Signature: signature, Body: []byte("payload=Hello")}, secret, false},
		{Webhook{Token: secret}, secret, true},
		{Webhook{Signature: signature, Body: body[1:]}, secret, false},
		{Webhook{Signature: "sha256=", Body: body}, secret, false},
		{Webhook{Token: secret[1:]}, secret, false},
		{standard("1614265330", "v1,b3RoZXI= "+signed), key, true},
		{standard("1614265331", signed), key, false},
		{standard("1614265330", signed), secret, false},
		{Webhook{}, secret, false},
		{Webhook{}, "", false},
	} {
		if got := c.hook.IsAuthentic(c.secret); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
