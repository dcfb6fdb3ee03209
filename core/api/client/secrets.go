package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Secrets lists the secrets with their metadata. No call returns the value of a secret.
func (c *Client) Secrets(ctx context.Context, l List) (core.Page[core.SecretView], error) {
	return get[core.Page[core.SecretView]](ctx, c, "/v1/secrets", l.query())
}

// Secret reads the metadata of a secret and of its values, also for a removed one.
func (c *Client) Secret(ctx context.Context, name string) (core.SecretView, error) {
	return get[core.SecretView](ctx, c, secretPath(name), nil)
}

// SetSecret sets a new value of a secret. Services that use it get a new revision, unless set postpones that.
func (c *Client) SetSecret(ctx context.Context, w Write, name string, set core.NewSecretValue) (core.Applied, error) {
	var out core.Applied
	err := c.do(ctx, call{method: http.MethodPost, path: secretPath(name), body: set, write: &w}, &out)
	return out, err
}

// RemoveSecret destroys one value of a secret, or with 0 the secret with all of them.
func (c *Client) RemoveSecret(ctx context.Context, w Write, name string, value int) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{
		method: http.MethodDelete, path: secretPath(name), query: url.Values{"value": {strconv.Itoa(value)}}, write: &w,
	}, &out)
	return out, err
}

// RotateSecretKeys encrypts every value with a new key, and destroys the old keys.
func (c *Client) RotateSecretKeys(ctx context.Context, w Write) (core.SecretsRotated, error) {
	var out core.SecretsRotated
	err := c.do(ctx, call{method: http.MethodPost, path: "/v1/secret-keys/rotate", write: &w}, &out)
	return out, err
}

// SetRecoveryKey adds the keys of secrets to all snapshots, encrypted to the recipient, a public key of age.
func (c *Client) SetRecoveryKey(ctx context.Context, w Write, recipient string) (core.Receipt, error) {
	var out core.Receipt
	err := c.do(ctx, call{
		method: http.MethodPut, path: "/v1/secret-keys/recovery", body: map[string]any{"recipient": recipient}, write: &w,
	}, &out)
	return out, err
}

// AdoptSecretKeys gives the cluster the keys of secrets that were decrypted from a snapshot.
func (c *Client) AdoptSecretKeys(ctx context.Context, w Write, keys []core.SecretKey) (core.SecretsAdopted, error) {
	var out core.SecretsAdopted
	err := c.do(ctx, call{
		method: http.MethodPost, path: "/v1/secret-keys", body: map[string]any{"keys": keys}, write: &w,
	}, &out)
	return out, err
}

func secretPath(name string) string { return "/v1/secrets/" + url.PathEscape(name) }
