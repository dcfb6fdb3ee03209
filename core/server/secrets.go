package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// Secrets has the commands on secrets. None of them returns a value.
type Secrets interface {
	SetSecret(ctx context.Context, meta core.Meta, name string, set core.NewSecretValue) (core.Applied, error)
	// RemoveSecret destroys one value; 0: the secret with all values.
	RemoveSecret(ctx context.Context, meta core.Meta, name string, number int) (core.Receipt, error)
	RotateSecretKeys(ctx context.Context, meta core.Meta) (core.SecretsRotated, error)
}

// SecretKeys stores the keys of secrets, outside the log. Keys leave it only encrypted for the recovery key.
type SecretKeys interface {
	SetRecoveryKey(ctx context.Context, meta core.Meta, recipient string) (core.Receipt, error)
	// Adopt imports keys from a snapshot, and returns how many of them were missing.
	Adopt(ctx context.Context, keys []core.SecretKey) (int, error)
	// Lost reports whether no voter has the key of a value.
	Lost(v *core.SecretValue) bool
	LostNames(v *state.View) []string
}

// SecretInput names a secret.
type SecretInput struct {
	Secret string `path:"secret" maxLength:"63"`
}

type setSecretInput struct {
	WriteInput
	SecretInput
	Body core.NewSecretValue
}

type removeSecretInput struct {
	WriteInput
	SecretInput
	Value int `query:"value" minimum:"0" doc:"Only this value; 0: the secret with all values"`
}

func (s *server) registerSecrets(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/secrets", "list-secrets", "Secrets, without their values"),
		func(ctx context.Context, in *ListInput) (*pageOutput[core.SecretView], error) {
			v := s.State.View()
			outdated := deploy.OutdatedSecrets(v)
			exists := func(secret core.Secret) bool { return secret.Removed.IsZero() }
			view := func(_ string, secret core.Secret) core.SecretView {
				out := s.secretView(ctx, v, secret, outdated)
				out.Values = slices.DeleteFunc(out.Values, func(value core.SecretValueView) bool { return value.Number != secret.Value })
				return out
			}
			return page(*in, v.Seq(), mapTable(state.Secrets.All(v), exists, view)), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/secrets/{secret}", "show-secret", "A secret and its values' metadata"),
		func(ctx context.Context, in *SecretInput) (*output[core.SecretView], error) {
			v := s.State.View()
			secret, err := state.Secrets.Find(v, in.Secret)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.SecretView]{Body: s.secretView(ctx, v, secret, deploy.OutdatedSecrets(v))}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/secrets/{secret}", "set-secret", "Set a new value of a secret; services that use it get a new revision"),
		func(ctx context.Context, in *setSecretInput) (*applied, error) {
			a, err := s.Operations.SetSecret(ctx, s.meta(ctx, in.WriteInput, "secret.set"), in.Secret, in.Body)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodDelete, "/v1/secrets/{secret}", "remove-secret", "Destroy a secret, or one of its values"),
		func(ctx context.Context, in *removeSecretInput) (*output[core.Receipt], error) {
			return receipt(ctx, s, func() (core.Receipt, error) {
				return s.Operations.RemoveSecret(ctx, s.meta(ctx, in.WriteInput, "secret.remove"), in.Secret, in.Value)
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/secret-keys/rotate", "rotate-secret-keys", "Encrypt every value with a new key, and destroy the old keys"),
		func(ctx context.Context, in *WriteInput) (*output[core.SecretsRotated], error) {
			out, err := s.Operations.RotateSecretKeys(ctx, s.meta(ctx, *in, "secret.rotate"))
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.SecretsRotated]{Body: out}, nil
		})
	huma.Register(api, op(http.MethodPut, "/v1/secret-keys/recovery", "set-recovery-key", "Include the keys of secrets in snapshots, encrypted for this recipient"),
		func(ctx context.Context, in *recoveryKeyInput) (*output[core.Receipt], error) {
			if s.SecretKeys == nil {
				return nil, s.problem(ctx, errNoSecretKeys)
			}
			return receipt(ctx, s, func() (core.Receipt, error) {
				return s.SecretKeys.SetRecoveryKey(ctx, s.meta(ctx, in.WriteInput, "secret.recovery-key"), in.Body.Recipient)
			})
		})
	huma.Register(api, op(http.MethodPost, "/v1/secret-keys", "adopt-secret-keys", "Import the keys of secrets from a snapshot"),
		func(ctx context.Context, in *adoptKeysInput) (*output[core.SecretsAdopted], error) {
			if s.SecretKeys == nil {
				return nil, s.problem(ctx, errNoSecretKeys)
			}
			n, err := s.SecretKeys.Adopt(ctx, in.Body.Keys)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.SecretsAdopted]{Body: core.SecretsAdopted{Keys: n}}, nil
		})
}

var errNoSecretKeys = core.Errorf(core.CodeUnsupported, "this node has no secrets")

type recoveryKeyInput struct {
	WriteInput
	Body struct {
		Recipient string `json:"recipient" maxLength:"128" doc:"The public half of an age key, age1…"`
	}
}

type adoptKeysInput struct {
	WriteInput
	Body struct {
		Keys []core.SecretKey `json:"keys" maxItems:"100000"`
	}
}

// secretView returns a secret as the caller may see it. outdated has the uses of all secrets.
func (s *server) secretView(ctx context.Context, v *state.View, secret core.Secret, outdated []core.OutdatedSecret) core.SecretView {
	caller := identity.CallerOf(ctx)
	past := seesPast(caller.Role)
	out := core.SecretView{
		Secret: secret, UsedBy: deploy.SecretUsers(v, secret.Name, 0), Sources: deploy.SecretSources(v, secret.Name),
		Unconfirmed: deploy.IsUnconfirmed(v, &secret, caller.Principal),
		Outdated:    only(outdated, func(use *core.OutdatedSecret) bool { return use.Secret == secret.Name && caller.MayRead(use.Service) }),
	}
	for _, value := range state.SecretValues.Prefix(v, secret.Name+"/") {
		view := core.SecretValueView{
			Number: value.Number, Created: value.Created, By: value.By, Destroyed: value.Destroyed,
			UsedBy: deploy.SecretUsers(v, secret.Name, value.Number), Lost: s.SecretKeys != nil && s.SecretKeys.Lost(&value),
		}
		if !past {
			view.By = ""
		}
		out.Values = append(out.Values, view)
	}
	if !past {
		out.Secret.By = ""
	}
	slices.SortFunc(out.Values, func(a, b core.SecretValueView) int { return b.Number - a.Number })
	return out
}
