package core

import (
	"fmt"
	"slices"
	"time"
)

// The kinds of objects that secrets are made of; since LevelApplications.
const (
	KindSecret      Kind = "secret"       // by name
	KindSecretValue Kind = "secret_value" // by SecretValueID
	KindRecoveryKey Kind = "recovery_key" // one object, RecoveryKeyObject
)

// Secret is a value for services that the API never returns. A removed secret stays as an object, so that a later one
// of the same name continues the numbers of its values.
type Secret struct {
	Format   int       `json:"format"`
	Name     string    `json:"name"`
	Services []string  `json:"services,omitempty"` // that may have it, sorted
	Value    int       `json:"value"`              // number of the newest value; 0: it has none
	Values   int       `json:"values"`             // how many were ever numbered
	Changed  time.Time `json:"changed"`
	By       string    `json:"by"`
	Removed  time.Time `json:"removed,omitzero"`
	// ServicesBy is the principal that has chosen Services, and ServicesRole its role then; empty: not known.
	ServicesBy   string     `json:"services_by,omitempty"`
	ServicesRole AccessRole `json:"services_role,omitempty"`
}

// Allows reports whether a service may have the secret.
func (s *Secret) Allows(service string) bool {
	return s.Removed.IsZero() && slices.Contains(s.Services, service)
}

// SecretValue is one value of a secret, encrypted with its own key. Only the voters have the key, and it is never in
// the log. So destroying the key destroys the value.
type SecretValue struct {
	Format int    `json:"format"`
	Secret string `json:"secret"`
	Number int    `json:"number"` // from 1
	// ID is random. Revisions use it to name the value, because a digest of a short value would reveal the value.
	ID     string `json:"id"`
	Key    string `json:"key"`              // id of the key; random
	Turn   int    `json:"turn"`             // how often the value got another key
	Sealed []byte `json:"sealed,omitempty"` // the value, encrypted
	// Created is the time of the value, and By its principal.
	Created   time.Time `json:"created"`
	By        string    `json:"by"`
	Destroyed time.Time `json:"destroyed,omitzero"`
}

// SecretValueID is the id of a value: "db/3".
func SecretValueID(secret string, number int) string { return fmt.Sprintf("%s/%d", secret, number) }

// RecoveryKeyObject is the id of the only RecoveryKey object.
const RecoveryKeyObject = "recovery_key"

// RecoveryKey is the public part of a key that the operator keeps outside the cluster. Snapshots have the keys of
// secrets, encrypted for it.
type RecoveryKey struct {
	Format    int       `json:"format"`
	Recipient string    `json:"recipient"` // "age1…"
	Created   time.Time `json:"created"`
	By        string    `json:"by"`
}

// SecretKey is the key of one value of a secret.
type SecretKey struct {
	ID    string `json:"id"`
	Value string `json:"value"` // SecretValue.ID
	Turn  int    `json:"turn"`  // SecretValue.Turn
	Key   []byte `json:"key"`
}

// SnapshotSecrets is what a snapshot has of the keys of the secrets in it.
type SnapshotSecrets struct {
	Values int `json:"values"` // how many need a key
	// Recipient is the recovery key that Sealed is for; empty: there is none, and the secrets must be set again after a
	// restore.
	Recipient string `json:"recipient,omitempty"`
	Sealed    []byte `json:"sealed,omitempty"`  // a JSON array of SecretKey, encrypted with age
	Problem   string `json:"problem,omitempty"` // why keys are missing
}

// MaxSecretBytes is the size of a secret's value.
const MaxSecretBytes = 512 << 10

// SecretPin is the value of a secret that a revision uses.
type SecretPin struct {
	Name   string `json:"name"`
	Number int    `json:"number,omitempty"` // pinned at apply, as ID is
	ID     string `json:"id,omitempty"`
}

// SecretMount puts a secret into an instance as a file that only the instance can read.
type SecretMount struct {
	Secret string `json:"secret"`
	Path   string `json:"path"`           // relative to the instance's directory
	Mode   uint32 `json:"mode,omitempty"` // permission bits; 0: the strictest with which the instance can read it
}

// SecretPlaceholder returns the text that marks a secret in a value of Spec.Env.
func SecretPlaceholder(name string) string { return "${secret." + name + "}" }

// DeclaredSecret is a secret as a set declares it.
type DeclaredSecret struct {
	Name     string   `json:"name"`
	Services []string `json:"services"` // that may have it
	// Value is the value that the client has read from From, for the server to encrypt. Empty: the secret keeps its
	// value.
	Value []byte `json:"value,omitempty"`
	// From is the source of the value; nil: none in the declaration. Only the client uses it.
	From *SecretSource `json:"-"`
}

// SecretSourceKind is a kind of place that values of secrets come from.
type SecretSourceKind string

// The places.
const (
	SecretFromVariable SecretSourceKind = "variable" // Value has it
	SecretFromFile     SecretSourceKind = "file"
	SecretFromAge      SecretSourceKind = "age"
	SecretFromSops     SecretSourceKind = "sops"
	SecretFromVault    SecretSourceKind = "vault"
)

// SecretSource is where the client reads the value of a secret.
type SecretSource struct {
	Kind  SecretSourceKind
	Path  string // of a file, or in Vault
	Field string // sops and vault: which of the values there
	Value []byte // of a variable
	// Verbatim: a file keeps its byte order mark, and the line break after a single line.
	Verbatim bool
}

// SecretPlan is what applying would do with a secret.
type SecretPlan struct {
	Secret   string   `json:"secret"`
	Action   Action   `json:"action"` // none, create or update
	Services []string `json:"services"`
	Diff     []Diff   `json:"diff,omitempty"`
}

// SecretView describes a secret without its values, which cannot be read.
type SecretView struct {
	Secret Secret            `json:"secret"`
	UsedBy []string          `json:"used_by,omitempty"` // services whose revisions in use name it
	Values []SecretValueView `json:"values,omitempty"`  // newest first
	// Outdated are the services that serve an older value than the newest.
	Outdated []OutdatedSecret `json:"outdated,omitempty"`
	// Sources are the Git sources that use the secret.
	Sources []string `json:"sources,omitempty"`
	// Unconfirmed: another deployer has chosen the services, so the caller must name them to set a value.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// OutdatedSecret is a service that serves an older value of a secret than the newest.
type OutdatedSecret struct {
	Service string `json:"service"`
	Secret  string `json:"secret"`
	Value   int    `json:"value"`             // the number of the value that serves
	Newest  int    `json:"newest"`            // the number of the newest value
	Rollout string `json:"rollout,omitempty"` // the rollout in progress that has the newest value; empty: there is none
}

// SecretValueView is a value of a secret without the value.
type SecretValueView struct {
	Number    int       `json:"number"`
	Created   time.Time `json:"created"`
	By        string    `json:"by"`
	Destroyed time.Time `json:"destroyed,omitzero"`
	UsedBy    []string  `json:"used_by,omitempty"` // revisions in use: "web/3"
	// Lost: no voter has its key; the secret must be set again.
	Lost bool `json:"lost,omitempty"`
}

// SecretsRotated lists the values with new keys.
type SecretsRotated struct {
	Receipt Receipt  `json:"receipt,omitzero"` // of the last one
	Values  int      `json:"values"`
	Lost    []string `json:"lost,omitempty"` // "db/3": no voter has their keys
}

// SecretsAdopted has the number of imported keys.
type SecretsAdopted struct {
	Keys int `json:"keys"`
}

// NewSecretValue is a value to be set.
type NewSecretValue struct {
	Value []byte `json:"value"`
	// Services are the services that may use the secret from now on; nil: unchanged. They are required if another
	// deployer has chosen the current ones.
	Services []string `json:"services,omitempty"`
	// Later: services get it with their next apply, and not now.
	Later bool `json:"later,omitempty"`
	// LaterFor is Later for these services only.
	LaterFor []string `json:"later_for,omitempty"`
}
