package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/textfile"
)

// account is an ACME account as it is stored: in JSON, encrypted like a secret.
type account struct {
	Location string `json:"location"`
	Key      []byte `json:"key"` // PKCS #8
}

// accountSecretName returns the name under which the account of an e-mail address is stored.
func (c *controller) accountSecretName(email string) string {
	sum := sha256.Sum256([]byte(c.Authority.Directory + "\n" + email))
	return "acme-account:" + hex.EncodeToString(sum[:8])
}

// ensureAccount returns the ACME account of an e-mail address. It registers one if none is stored.
func (c *controller) ensureAccount(ctx context.Context, email string) (acme.Account, error) {
	c.accounts.Lock()
	defer c.accounts.Unlock()
	out := acme.Account{Status: acme.StatusValid, Contact: []string{"mailto:" + email}, TermsOfServiceAgreed: true}
	value, there := state.SecretValues.Get(c.State.View(), core.SecretValueID(c.accountSecretName(email), 1))
	if there && value.Destroyed.IsZero() {
		data, err := c.Sealer.Open(ctx, &value)
		if err == nil {
			var stored account
			if err := json.Unmarshal(data, &stored); err != nil {
				return out, err
			}
			out.Location = stored.Location
			out.PrivateKey, err = parseSigner(stored.Key)
			return out, err
		}
		if !core.IsNotFound(err) {
			return out, err
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return out, err
	}
	out.PrivateKey = key
	if err := c.bindExternalAccount(ctx, &out); err != nil {
		return out, err
	}
	out, err = c.client.NewAccount(ctx, out)
	if err != nil {
		return out, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return out, err
	}
	return out, c.storeAccount(ctx, email, account{Location: out.Location, Key: der})
}

func parseSigner(der []byte) (crypto.Signer, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.New("the key of the account cannot sign")
}

// bindExternalAccount binds the new ACME account to the external account in the configuration, if there is one.
func (c *controller) bindExternalAccount(ctx context.Context, a *acme.Account) error {
	if c.Authority.KeyID == "" {
		return nil
	}
	data, err := textfile.Read(c.Authority.KeyFile)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "the key of the external account: %w", err)
	}
	mac := strings.TrimRight(strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimSpace(string(data))), "=")
	if err := a.SetExternalAccountBinding(ctx, c.client, acme.EAB{KeyID: c.Authority.KeyID, MACKey: mac}); err != nil {
		return core.Errorf(core.CodeInvalid, "the external account %s: %w", c.Authority.KeyID, err)
	}
	return nil
}

// storeAccount encrypts an account and writes it to the state.
func (c *controller) storeAccount(ctx context.Context, email string, a account) error {
	data, err := json.Marshal(a)
	if err != nil {
		return err
	}
	value := core.SecretValue{
		Format: core.Format, Secret: c.accountSecretName(email), Number: 1, ID: rand.Text(),
		Created: c.Now().UTC().Round(0), By: loop.Principal,
	}
	if err := c.Sealer.Seal(ctx, &value, data); err != nil {
		return err
	}
	_, err = c.State.Update(ctx, core.VerbCertificateRegister.By(loop.Principal, email), func(tx *state.Tx) error {
		state.SecretValues.Put(tx, core.SecretValueID(value.Secret, 1), value)
		return nil
	})
	return err
}

// isUnknownAccount reports whether the authority does not know the account.
func isUnknownAccount(err error) bool {
	var problem acme.Problem
	return errors.As(err, &problem) && problem.Type == acme.ProblemTypeAccountDoesNotExist
}

// destroyAccount destroys the stored account of an e-mail address, so that the next order registers a new one.
func (c *controller) destroyAccount(ctx context.Context, email string) error {
	id := core.SecretValueID(c.accountSecretName(email), 1)
	receipt, err := c.State.Update(ctx, core.VerbCertificateUnregister.By(loop.Principal, email),
		func(tx *state.Tx) error {
			if value, there := state.SecretValues.Get(tx, id); there {
				value.Destroyed, value.Sealed = c.Now().UTC().Round(0), nil
				state.SecretValues.Put(tx, id, value)
			}
			return nil
		})
	if err != nil {
		return err
	}
	return c.State.Wait(ctx, receipt.Seq)
}
