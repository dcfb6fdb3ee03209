package terraform

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"unicode/utf8"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A module gets secrets in an ephemeral variable, which terraform writes neither to a plan nor to a state.
const (
	secretsVariable = "instar_secrets"
	secretsOverride = "instar_secrets_override.tf.json"
	secretsLink     = "zzz-instar-secrets.auto.tfvars.json"
)

// secrets is the value of that variable.
type secrets struct {
	Env   map[string]string `json:"env"`
	Files map[string]string `json:"files"`
}

func (s secrets) isEmpty() bool { return len(s.Env)+len(s.Files) == 0 }

// secretsOf returns the environment variables and files of an instance that have secrets.
func secretsOf(spec sdk.InstanceSpec, ports map[string]int) (secrets, error) {
	s := secrets{map[string]string{}, map[string]string{}}
	for name, text := range spec.Env {
		if !sdk.NamesSecret(text) {
			continue
		}
		value, err := sdk.ExpandSecrets(text, ports, spec.ID, spec.Secrets)
		if err != nil {
			return s, sdk.InvalidConfig("env."+name, "%w", err)
		}
		s.Env[name] = value
	}
	for _, m := range spec.Mounts {
		if m.Secret {
			s.Files[m.Path] = string(m.Data)
		}
	}
	for _, values := range []map[string]string{s.Env, s.Files} {
		for name, value := range values {
			if !utf8.ValidString(value) {
				return s, sdk.InvalidConfig("secrets",
					"%s is not UTF-8 text, which terraform needs; store the secret in base64", name)
			}
		}
	}
	return s, nil
}

// withoutSecrets returns the part of a specification that may be stored.
func withoutSecrets(spec sdk.InstanceSpec) sdk.InstanceSpec {
	spec.Secrets, spec.Env = nil, maps.Clone(spec.Env)
	maps.DeleteFunc(spec.Env, func(_, text string) bool { return sdk.NamesSecret(text) })
	spec.Mounts = slices.DeleteFunc(slices.Clone(spec.Mounts), func(m sdk.Mount) bool { return m.Secret })
	return spec
}

// declare makes the variable ephemeral, whatever the module says. Its default has the same keys, because terraform also
// evaluates the module to find drift and to destroy it, when the driver has no secrets.
func (s secrets) declare(work string) error {
	if readModule(work).Variables[secretsVariable] == nil {
		if s.isEmpty() {
			return nil
		}
		return sdk.InvalidConfig("secrets", "the module would not get the secrets: it has no variable %q", secretsVariable)
	}
	masked := secrets{maps.Clone(s.Env), maps.Clone(s.Files)}
	for _, values := range []map[string]string{masked.Env, masked.Files} {
		for name := range values {
			values[name] = "dW5hdmFpbGFibGU=" // "unavailable", in base64 because the module may decode it
		}
	}
	return durable.WriteJSON(filepath.Join(work, secretsOverride), map[string]any{
		"variable": map[string]any{secretsVariable: map[string]any{"ephemeral": true, "sensitive": true, "default": masked}},
	})
}

// provide lets terraform read the secrets until done is called. They are in a file in memory that has no name, so they
// also disappear if this process is killed.
func (s secrets) provide(work string) (done func(), err error) {
	link := filepath.Join(work, secretsLink)
	if err := os.RemoveAll(link); err != nil || s.isEmpty() { // a killed job may have left it
		return func() {}, err
	}
	f, err := os.CreateTemp("/dev/shm", "instar-")
	if err != nil {
		return nil, err
	}
	err = errors.Join(os.Remove(f.Name()), json.NewEncoder(f).Encode(map[string]secrets{secretsVariable: s}),
		os.Symlink(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()), link))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { _, _ = os.Remove(link), f.Close() }, nil // the next job also removes the link
}
