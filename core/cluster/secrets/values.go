package secrets

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// ForInstance returns the values of the secrets that an instance of this node uses, by name.
func (k *Service) ForInstance(ctx context.Context, instance string) (map[string][]byte, error) {
	if k.keeps() {
		return k.valuesFor(ctx, k.cfg.Node, instance)
	}
	return askAny(ctx, k, func(ctx context.Context, node string) (map[string][]byte, error) {
		return k.askValues(ctx, node, instance)
	})
}

// askAny sends a request to the other voters, one after the other, until one gives a final answer.
func askAny[T any](
	ctx context.Context, k *Service, ask func(ctx context.Context, node string) (T, error),
) (answer T, err error) {
	others, err := k.others()
	if err != nil {
		return answer, err
	}
	last := error(core.Errorf(core.CodeUnavailable, "no voter is known here, and they have the keys of secrets"))
	for _, node := range others {
		one, cancel := context.WithTimeout(ctx, perNode)
		answer, err = ask(one, node)
		cancel()
		if err == nil || !core.Retryable(err) {
			return answer, err
		}
		last = err
	}
	return answer, last
}

// valuesFor is ForInstance for a request of another node. The node gets only the values for instances that are placed
// on it, of services that may use them.
func (k *Service) valuesFor(ctx context.Context, node, instance string) (map[string][]byte, error) {
	view := k.cfg.State.View()
	inst, there := state.Instances.Get(view, instance)
	if !there || inst.Node != node || inst.Desired == core.DesiredDestroy {
		return nil, core.Errorf(core.CodeUnavailable, "instance %s is not to run on node %q, as far as node %q knows",
			instance, node, k.cfg.Node)
	}
	revision, err := state.Revisions.Find(view, core.RevisionID(inst.Service, inst.Revision))
	if err != nil {
		return nil, err
	}
	values := make(map[string][]byte, len(revision.Spec.Secrets))
	for _, pin := range revision.Spec.InstanceSecrets() {
		value, err := Pinned(view, inst.Service, pin)
		if err != nil {
			return nil, err
		}
		values[pin.Name], err = k.Open(ctx, &value)
		if core.IsNotFound(err) {
			return nil, core.Errorf(core.CodeUnavailable, "%w", err) // the recovery key may restore it
		} else if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// Pinned returns the value that a revision of a service uses, if the service may use it and it was not destroyed.
func Pinned(r state.Reader, service string, pin core.SecretPin) (core.SecretValue, error) {
	secret, there := state.Secrets.Get(r, pin.Name)
	if !there || !secret.Removed.IsZero() {
		return core.SecretValue{}, core.Errorf(core.CodeNotFound, "no secret named %q", pin.Name).
			WithObject(core.KindSecret, pin.Name).
			WithHint("set it: instar secret set %s -service %s < FILE", pin.Name, service)
	}
	if !secret.Allows(service) {
		return core.SecretValue{}, core.Errorf(core.CodeDenied, "service %q may not have the secret %q",
			service, pin.Name).WithObject(core.KindSecret, pin.Name).
			WithHint("declare it: secret %q { services = […, %q] }", pin.Name, service)
	}
	value, there := state.SecretValues.Get(r, core.SecretValueID(pin.Name, pin.Number))
	if !there || value.ID != pin.ID || !value.Destroyed.IsZero() {
		return core.SecretValue{}, core.Errorf(core.CodeNotFound,
			"value %d of secret %q, which the revision uses, has been destroyed", pin.Number, pin.Name).
			WithObject(core.KindSecret, pin.Name).WithHint("apply the service again: it gets the present value")
	}
	return value, nil
}
