// Package secrets has the commands for secrets, and the rules for those that a change declares or uses. The keys are in
// core/cluster/secrets.
package secrets

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/ensembles"
	"github.com/instarhq/instar/core/state"
)

// Sealer encrypts and decrypts values of secrets. The log has only the encrypted values, and never the keys.
type Sealer interface {
	Seal(ctx context.Context, value *core.SecretValue, data []byte) error
	Open(ctx context.Context, value *core.SecretValue) ([]byte, error)
}

// Engine is what the commands need of deploy.Engine.
type Engine interface {
	Update(ctx context.Context, meta core.Meta, fn func(*state.Tx) error) (core.Receipt, error)
	Execute(ctx context.Context, meta core.Meta, fn func(*state.Tx) (core.Applied, error)) (core.Applied, error)
	SubmitDerived(ctx context.Context, tx *state.Tx, meta core.Meta, set core.Set, reason string) (core.Applied, error)
}

// Manager has the commands for secrets.
type Manager struct {
	state  *state.State
	engine Engine
	sealer Sealer
	now    func() time.Time
}

// NewManager makes a Manager.
func NewManager(st *state.State, engine Engine, sealer Sealer, now func() time.Time) *Manager {
	return &Manager{state: st, engine: engine, sealer: sealer, now: now}
}

// SetSecret sets a new value of a secret, and creates the secret if it does not exist. In the same transaction, every
// service that uses it gets a new revision and a rollout. If the secret has the value already, those services get one
// that have an older value.
func (m *Manager) SetSecret(
	ctx context.Context, meta core.Meta, name string, set core.NewSecretValue,
) (core.Applied, error) {
	set.Services = ensembles.Members(m.state.View(), set.Services)
	set.LaterFor = ensembles.Members(m.state.View(), set.LaterFor)
	if err := m.checkSecret(name, &set); err != nil {
		return core.Applied{}, err
	}
	if err := maySet(ctx, m.state.View(), name, set.Services); err != nil {
		return core.Applied{}, err
	}
	err := checkUsersValue(servicesUsing(m.state.View(), name), name, set.Value)
	if err != nil {
		return core.Applied{}, err
	}
	value, same, err := m.sealed(ctx, meta, name, set.Value)
	if err != nil {
		return core.Applied{}, err
	}
	return m.engine.Execute(ctx, meta, func(tx *state.Tx) (applied core.Applied, err error) {
		if err := maySet(ctx, tx, name, set.Services); err != nil {
			return applied, err
		}
		if err := checkConfirmed(tx, name, &set, meta.Principal); err != nil {
			return applied, err
		}
		if current, _ := state.Secrets.Get(tx, name); same != 0 && current.Value != same {
			return applied, core.Errorf(core.CodeConflict, "another request has just changed the secret %q", name).
				WithObject(core.KindSecret, name).
				WithHint("set it again")
		}
		secret, action, err := putSecret(ctx, tx, meta, &value, set.Services, same == 0)
		if err != nil {
			return applied, err
		}
		applied, err = m.rollOutSecret(ctx, tx, meta, &secret, &set)
		if err != nil {
			return applied, err
		}
		applied.Plan.Secrets = []core.SecretPlan{
			{Secret: name, Action: action, Services: append([]string{}, secret.Services...)},
		}
		if !applied.Plan.Changes() && len(applied.Rollouts) == 0 {
			applied.Note = describeUnchanged(tx, name)
		}
		return applied, nil
	})
}

// putSecret writes a secret, and its value if that is new. services nil: they stay.
func putSecret(
	ctx context.Context, tx *state.Tx, meta core.Meta, value *core.SecretValue, services []string, isNew bool,
) (core.Secret, core.Action, error) {
	s, exists := state.Secrets.Get(tx, value.Secret)
	action := core.ActionUpdate
	if !exists || !s.Removed.IsZero() {
		// it continues the numbers of a removed one
		s, action = core.Secret{Name: value.Secret, Values: s.Values}, core.ActionCreate
	}
	before := s
	if services != nil {
		if err := checkNotOfSource(tx, s.Name, services); err != nil {
			return s, action, err
		}
		chooseServices(ctx, tx, &s, slices.Compact(slices.Sorted(slices.Values(services))), meta.Principal, true)
	}
	confirms := services != nil && IsUnconfirmed(tx, &before, meta.Principal)
	if !isNew && !confirms && slices.Equal(before.Services, s.Services) {
		return s, core.ActionNone, nil
	}
	if err := checkNarrowing(tx, &s, nil); err != nil {
		return s, action, err
	}
	s.Format, s.Changed, s.By = core.Format, value.Created, meta.Principal
	if isNew {
		s.Values++
		s.Value, value.Number = s.Values, s.Values
	}
	state.Secrets.Put(tx, s.Name, s)
	if isNew {
		state.SecretValues.Put(tx, core.SecretValueID(s.Name, value.Number), *value)
	}
	return s, action, nil
}

// sealed encrypts a value, unless the secret has it already. Then same is its number.
func (m *Manager) sealed(
	ctx context.Context, meta core.Meta, name string, plain []byte,
) (value core.SecretValue, same int, err error) {
	value = m.newValue(name, meta.Principal)
	s, _ := state.Secrets.Get(m.state.View(), name)
	has, err := m.hasValue(ctx, name, plain)
	if err != nil || has {
		return value, s.Value, err
	}
	err = m.sealer.Seal(ctx, &value, plain)
	return value, 0, err
}

// newValue returns a value of a secret without its data.
func (m *Manager) newValue(secret, by string) core.SecretValue {
	return core.SecretValue{Format: core.Format, Secret: secret, ID: rand.Text(), Created: m.now().UTC().Round(0), By: by}
}

func (m *Manager) checkSecret(name string, set *core.NewSecretValue) error {
	if err := state.CheckLevel(m.state.View(), "a secret", core.LevelApplications); err != nil {
		return err // older voters do not know keys of secrets
	}
	if err := core.CheckName("secret", name); err != nil {
		return err
	}
	for _, service := range slices.Concat(set.Services, set.LaterFor) {
		if err := core.CheckName("service", service); err != nil {
			return err
		}
	}
	switch size := len(set.Value); {
	case size == 0:
		return core.Errorf(core.CodeInvalid, "the value of secret %q is empty", name).
			WithHint("the value comes from standard input: instar secret set %s < FILE", name)
	case size > core.MaxSecretBytes:
		return core.Errorf(core.CodeTooLarge, "the value of secret %q has %d bytes, a secret has at most %d",
			name, size, core.MaxSecretBytes).
			WithHint("put large files into the artifact, encrypted, and the key to them into a secret")
	}
	return nil
}

// hasValue reports whether a secret has this value. The caller learns nothing new: a caller that may set the secret may
// also deploy a service that reads it.
func (m *Manager) hasValue(ctx context.Context, name string, data []byte) (bool, error) {
	view := m.state.View()
	s, ok := state.Secrets.Get(view, name)
	newest, set := state.SecretValues.Get(view, core.SecretValueID(name, s.Value))
	if !ok || !set || !s.Removed.IsZero() {
		return false, nil
	}
	has, err := m.sealer.Open(ctx, &newest)
	if core.IsNotFound(err) {
		return false, nil // the key is lost: store the value again
	}
	return err == nil && subtle.ConstantTimeCompare(has, data) == 1, err
}

// servicesUsing declares the services that use a secret unchanged, so that they get its new value.
func servicesUsing(r state.Reader, name string) []core.Declared {
	var out []core.Declared
	for service, s := range state.Services.All(r) {
		revision, ok := state.Revisions.Get(r, core.RevisionID(service, s.Revision))
		if !ok || s.Deleting || !usesSecret(&revision.Spec, name) {
			continue
		}
		d := core.Declared{Name: service, Count: s.Count, KeepCount: true, Spec: revision.Spec}
		d.Spec.Secrets = slices.Clone(d.Spec.Secrets)
		out = append(out, d)
	}
	return out
}

func usesSecret(s *core.Spec, secret string) bool {
	return slices.ContainsFunc(s.Secrets, func(p core.SecretPin) bool { return p.Name == secret })
}

// maxVariable is the kernel's limit for one environment variable.
const maxVariable = 128 << 10

// checkVariables refuses a value that a service uses in an environment variable which cannot contain it. Its instances
// could not start.
func checkVariables(set *core.Set, name string, value []byte) error {
	for i := range set.Services {
		d := &set.Services[i]
		for variable, text := range d.Spec.Env {
			if !strings.Contains(text, core.SecretPlaceholder(name)) {
				continue
			}
			reason := ""
			if bytes.IndexByte(value, 0) >= 0 {
				reason = "it has a zero byte"
			} else if len(value)+len(variable)+len(text) >= maxVariable {
				reason = fmt.Sprintf("it has %d bytes", len(value))
			}
			if reason != "" {
				return core.Errorf(core.CodeInvalid,
					"service %q uses the secret %q in the variable %s, which cannot contain it: %s", d.Name, name, variable, reason).
					WithObject(core.KindSecret, name).
					WithHint("give it as a file: mount \"secret\" { secret = %q, path = \"…\" }", name)
			}
		}
	}
	return nil
}

// RemoveSecret destroys one value of a secret; 0: the secret with all values. Every voter destroys the keys, so that
// the encrypted values in the log and in snapshots cannot be decrypted any more.
func (m *Manager) RemoveSecret(ctx context.Context, meta core.Meta, name string, number int) (core.Receipt, error) {
	now := m.now().UTC().Round(0)
	return m.engine.Update(ctx, meta, func(tx *state.Tx) error {
		s, ok := state.Secrets.Get(tx, name)
		if !ok || !s.Removed.IsZero() {
			return ErrNoSecret(name)
		}
		if err := mayRemove(ctx, tx, &s); err != nil {
			return err
		}
		if number != 0 {
			if v, ok := state.SecretValues.Get(tx, core.SecretValueID(name, number)); !ok || !v.Destroyed.IsZero() {
				return core.Errorf(core.CodeNotFound, "secret %q has no value %d", name, number).WithObject(core.KindSecret, name).
					WithHint("`instar secret history %s` lists them", name)
			}
		}
		if users := usersOf(tx, name, number); len(users) > 0 {
			return errSecretInUse(tx, name, number, users)
		}
		if err := checkUnusedBySources(tx, &s, number); err != nil {
			return err
		}
		s.Value = 0
		for id, v := range state.SecretValues.Prefix(tx, name+"/") {
			switch {
			case !v.Destroyed.IsZero():
			case number == 0 || v.Number == number:
				v.Destroyed, v.Sealed = now, nil
				state.SecretValues.Put(tx, id, v)
			default:
				s.Value = max(s.Value, v.Number)
			}
		}
		if number == 0 {
			s.Removed = now
		}
		s.Changed, s.By = now, meta.Principal
		state.Secrets.Put(tx, name, s)
		return nil
	})
}

// errSecretInUse refuses to destroy a value that the revisions users need; 0: all values. Its hint is about the first.
func errSecretInUse(r state.Reader, name string, number int, users []string) error {
	service, _, _ := strings.Cut(users[0], "/")
	refusal := core.Errorf(core.CodeConflict, "the secret %q is in use by %s", name, strings.Join(users, ", ")).
		WithObject(core.KindSecret, name).WithHint("first deploy the services without it, or with another value")
	return admission.ExplainOldUse(r, refusal, service, func(s *core.Spec) bool { return usesValue(s, name, number) })
}

// usesValue reports whether a spec uses a value of a secret; 0: any value.
func usesValue(s *core.Spec, secret string, number int) bool {
	return slices.ContainsFunc(s.Secrets, func(p core.SecretPin) bool {
		return p.Name == secret && (number == 0 || p.Number == number)
	})
}

// ErrNoSecret is the error for a secret that does not exist.
func ErrNoSecret(name string) error {
	return core.Errorf(core.CodeNotFound, "no secret named %q", name).WithObject(core.KindSecret, name).
		WithHint("`instar secret list` lists them")
}

// usersOf returns the revisions that use a secret, or one value of it, such as "web/3". Only revisions count that are
// desired, serve, are kept for a rollback, or have instances.
func usersOf(r state.Reader, name string, number int) []string {
	revisions := map[string]bool{}
	for service, s := range state.Services.All(r) {
		for _, n := range []int{s.Revision, s.Active, s.Previous} {
			revisions[core.RevisionID(service, n)] = true
		}
	}
	for _, inst := range state.Instances.All(r) {
		revisions[core.RevisionID(inst.Service, inst.Revision)] = true
	}
	var users []string
	for id := range revisions {
		revision, _ := state.Revisions.Get(r, id)
		if usesValue(&revision.Spec, name, number) {
			users = append(users, id)
		}
	}
	slices.Sort(users)
	return users
}

// SecretUsers returns the revisions in use that use a value of a secret; 0: any value.
func SecretUsers(r state.Reader, name string, number int) []string { return usersOf(r, name, number) }

// RotateSecretKeys encrypts every value with a new key, and destroys the old keys. Values and services do not change.
func (m *Manager) RotateSecretKeys(ctx context.Context, meta core.Meta) (core.SecretsRotated, error) {
	var out core.SecretsRotated
	for id, v := range state.SecretValues.All(m.state.View()) {
		if !v.Destroyed.IsZero() {
			continue
		}
		data, err := m.sealer.Open(ctx, &v)
		if core.IsNotFound(err) {
			out.Lost = append(out.Lost, id)
			continue
		}
		if err != nil {
			return out, err
		}
		old := v.Key
		v.Turn++
		if err := m.sealer.Seal(ctx, &v, data); err != nil {
			return out, err
		}
		each := meta
		if each.RequestID != "" {
			each.RequestID += "/" + id
		}
		receipt, err := m.engine.Update(ctx, each, func(tx *state.Tx) error {
			if now, ok := state.SecretValues.Get(tx, id); ok && now.Key == old && now.Destroyed.IsZero() {
				state.SecretValues.Put(tx, id, v)
			}
			return nil
		})
		if err != nil {
			return out, err
		}
		out.Values++
		out.Receipt = receipt
	}
	return out, nil
}
