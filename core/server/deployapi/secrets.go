package deployapi

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// SecretCommands are the commands on secrets. None of them returns a value.
type SecretCommands interface {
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
}

// Secrets has the operations on secrets and their keys. None of them returns a value.
type Secrets struct {
	State    *state.State
	Commands SecretCommands
	Keys     SecretKeys
}

// SecretInput names a secret.
type SecretInput struct {
	Secret string `path:"secret" maxLength:"63"`
}

type setSecretInput struct {
	route.WriteInput
	SecretInput
	Body core.NewSecretValue
}

type removeSecretInput struct {
	route.WriteInput
	SecretInput
	Value int `query:"value" minimum:"0" doc:"Only this value; 0: the secret with all values"`
}

type recoveryKeyInput struct {
	route.WriteInput
	Body struct {
		Recipient string `json:"recipient" maxLength:"128" doc:"The public half of an age key, age1…"`
	}
}

type adoptKeysInput struct {
	route.WriteInput
	Body struct {
		Keys []core.SecretKey `json:"keys" maxItems:"100000"`
	}
}

// Routes returns the operations.
func (h Secrets) Routes() []route.Route {
	own := route.PathStored(state.Secrets, "secret", func(r route.Reader, s *core.Secret) bool {
		return r.ReadsAny(s.Services)
	})
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-secrets", Path: "GET /v1/secrets",
			Summary: "Secrets, without their values",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindSecret},
		}, h.list),
		route.JSON(route.Operation{
			ID: "show-secret", Path: "GET /v1/secrets/{secret}",
			Summary: "A secret and its values' metadata",
			Roles:   route.Everyone, Scope: own,
		}, h.show),
		// A deployer may set the secrets that only its own services use.
		route.Write(route.Operation{
			ID: "set-secret", Path: "POST /v1/secrets/{secret}",
			Summary: "Set a new value of a secret; services that use it get a new revision",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbSecretSet,
		}, func(ctx context.Context, meta core.Meta, in *setSecretInput) (core.Applied, error) {
			return h.Commands.SetSecret(ctx, meta, in.Secret, in.Body)
		}),
		// A deployer may remove those of them whose values it has set.
		route.Write(route.Operation{
			ID: "remove-secret", Path: "DELETE /v1/secrets/{secret}",
			Summary: "Destroy a secret, or one of its values",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbSecretRemove,
		}, func(ctx context.Context, meta core.Meta, in *removeSecretInput) (core.Receipt, error) {
			return h.Commands.RemoveSecret(ctx, meta, in.Secret, in.Value)
		}),
		route.Write(route.Operation{
			ID: "rotate-secret-keys", Path: "POST /v1/secret-keys/rotate",
			Summary: "Encrypt every value with a new key, and destroy the old keys",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSecretRotate,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, _ *route.WriteInput) (core.SecretsRotated, error) {
			return h.Commands.RotateSecretKeys(ctx, meta)
		}),
		route.Write(route.Operation{
			ID: "set-recovery-key", Path: "PUT /v1/secret-keys/recovery",
			Summary: "Include the keys of secrets in snapshots, encrypted for this recipient",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSecretRecoveryKey,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *recoveryKeyInput) (core.Receipt, error) {
			return h.Keys.SetRecoveryKey(ctx, meta, in.Body.Recipient)
		}),
		route.JSON(route.Operation{
			ID: "adopt-secret-keys", Path: "POST /v1/secret-keys",
			Summary: "Import the keys of secrets from a snapshot",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: route.NoRecord,
		}, func(ctx context.Context, in *adoptKeysInput) (core.SecretsAdopted, error) {
			missing, err := h.Keys.Adopt(ctx, in.Body.Keys)
			return core.SecretsAdopted{Keys: missing}, err
		}),
	}
}

func (h Secrets) list(ctx context.Context, in *route.ListInput) (core.Page[core.SecretView], error) {
	v := h.State.View()
	outdated := secrets.OutdatedSecrets(v)
	exists := func(secret core.Secret) bool { return secret.Removed.IsZero() }
	view := func(secret core.Secret) core.SecretView {
		out := h.secretView(ctx, v, secret, outdated)
		isOlder := func(value core.SecretValueView) bool { return value.Number != secret.Value }
		out.Values = slices.DeleteFunc(out.Values, isOlder)
		return out
	}
	return route.Page(ctx, *in, v.Seq(), route.Map(route.Filter(state.Secrets.All(v), exists), view)), nil
}

func (h Secrets) show(ctx context.Context, in *SecretInput) (core.SecretView, error) {
	v := h.State.View()
	secret, err := state.Secrets.Find(v, in.Secret)
	if err != nil {
		return core.SecretView{}, err
	}
	return h.secretView(ctx, v, secret, secrets.OutdatedSecrets(v)), nil
}

// secretView returns a secret as the caller may see it. outdated has the uses of all secrets.
func (h Secrets) secretView(
	ctx context.Context, v *state.View, secret core.Secret, outdated []core.OutdatedSecret,
) core.SecretView {
	caller := route.ReaderOf(ctx)
	past := caller.SeesPast()
	out := core.SecretView{
		Secret: secret, UsedBy: secrets.SecretUsers(v, secret.Name, 0), Sources: secrets.SecretSources(v, secret.Name),
		Unconfirmed: secrets.IsUnconfirmed(v, &secret, caller.Principal),
		Outdated:    []core.OutdatedSecret{},
	}
	for _, use := range outdated {
		if use.Secret == secret.Name && caller.MayRead(use.Service) {
			out.Outdated = append(out.Outdated, use)
		}
	}
	for _, value := range state.SecretValues.Prefix(v, secret.Name+"/") {
		view := core.SecretValueView{
			Number: value.Number, Created: value.Created, By: value.By, Destroyed: value.Destroyed,
			UsedBy: secrets.SecretUsers(v, secret.Name, value.Number), Lost: h.Keys.Lost(&value),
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
