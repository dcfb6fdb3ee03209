package secrets

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// perNode is the timeout of a request to one member.
	perNode = 5 * time.Second
	// firstRetry is the first pause before missing keys are requested again; it grows up to lastRetry.
	firstRetry = time.Second
	lastRetry  = time.Minute
)

// Members provides the members of the cluster.
type Members interface {
	// Voters returns the names of the voters, including this node.
	Voters() ([]string, error)
	// IsVoter reports whether a member is a voter, and will stay one.
	IsVoter(node string) bool
}

// Config configures a Service.
type Config struct {
	Node    string
	DataDir string
	State   *state.State
	Mesh    *mesh.Mesh // nil: no other nodes
	Members Members    // nil: as well
	Now     func() time.Time
	Logger  hclog.Logger

	Current func(context.Context) error // waits until State has everything that was committed before the call
}

// Service stores the keys of a voter. On other nodes it requests values from the voters.
type Service struct {
	cfg   Config
	log   hclog.Logger
	ring  *Ring
	holds holds
}

// New returns the Service of a node. From then on it also answers other members. Call its Run once.
func New(cfg Config) (*Service, error) {
	ring, err := OpenRing(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	k := &Service{cfg: cfg, log: cfg.Logger.Named("secrets"), ring: ring}
	if cfg.Mesh != nil {
		k.handle()
	}
	return k, nil
}

// keeps reports whether this node stores keys.
func (k *Service) keeps() bool { return k.cfg.Members == nil || k.cfg.Members.IsVoter(k.cfg.Node) }

// others returns the other voters.
func (k *Service) others() ([]string, error) {
	if k.cfg.Members == nil {
		return nil, nil
	}
	voters, err := k.cfg.Members.Voters()
	return slices.DeleteFunc(voters, func(node string) bool { return node == k.cfg.Node }), err
}

// Seal encrypts a value with a new key. When it returns, a majority of the voters has the key on disk. So a committed
// value survives the loss of any minority. The fields Secret, ID and Turn of v must be set.
func (k *Service) Seal(ctx context.Context, v *core.SecretValue, data []byte) error {
	key := Key{
		SecretKey: core.SecretKey{ID: rand.Text(), Value: v.ID, Turn: v.Turn, Key: newKey()}, Since: k.cfg.Now().UTC(),
	}
	sealed, err := seal(key.Key, v, data)
	if err != nil {
		return err
	}
	v.Key, v.Sealed = key.ID, sealed
	return k.Spread(ctx, key)
}

// Spread stores keys on this node and the other voters, and returns when a majority has them.
func (k *Service) Spread(ctx context.Context, keys ...Key) error {
	if err := k.ring.Add(keys...); err != nil {
		return err
	}
	others, err := k.others()
	if err != nil {
		return err
	}
	type answer struct {
		node string
		err  error
	}
	answers := make(chan answer, len(others))
	for _, node := range others {
		go func() { // continues after the majority has answered
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), perNode)
			defer cancel()
			answers <- answer{node, k.give(ctx, node, keys)}
		}()
	}
	have, last := 1, error(nil)
	for range others {
		if have > (len(others)+1)/2 {
			return nil
		}
		if a := <-answers; a.err == nil {
			have++
		} else {
			last = core.Errorf(core.CodeUnavailable, "%s: %w", a.node, a.err)
		}
	}
	if have > (len(others)+1)/2 {
		return nil
	}
	return core.Errorf(core.CodeUnavailable,
		"the key of a secret must be at a majority of the voters, and only %d of %d have taken it: %w",
		have, len(others)+1, last)
}

// Open decrypts a value. CodeNotFound: no voter has its key.
func (k *Service) Open(ctx context.Context, v *core.SecretValue) ([]byte, error) {
	if !v.Destroyed.IsZero() {
		return nil, core.Errorf(core.CodeNotFound, "value %d of secret %q has been destroyed", v.Number, v.Secret).
			WithObject(core.KindSecret, v.Secret)
	}
	key, here := k.ring.Get(v.Key)
	if !here {
		if err := k.fetch(ctx, []string{v.Key}); err != nil {
			return nil, err
		}
		key, here = k.ring.Get(v.Key)
		if !here {
			return nil, core.Errorf(core.CodeNotFound, "the key of value %d of secret %q is lost: no voter has it",
				v.Number, v.Secret).
				WithObject(core.KindSecret, v.Secret).WithHint("set it again: instar secret set %s < FILE", v.Secret)
		}
	}
	return open(key.Key, v)
}

// fetch requests keys from the other voters. It fails if keys are still missing that an unreachable voter may have.
func (k *Service) fetch(ctx context.Context, ids []string) error {
	others, err := k.others()
	if err != nil {
		return err
	}
	var silent error
	for _, node := range others {
		missing := k.lacks(ids)
		if len(missing) == 0 {
			return nil
		}
		one, cancel := context.WithTimeout(ctx, perNode)
		keys, err := k.askKeys(one, node, missing)
		cancel()
		if err != nil {
			silent = core.Errorf(core.CodeUnavailable, "ask %s for keys of secrets: %w", node, err)
			continue
		}
		if err := k.ring.Add(keys...); err != nil {
			return err
		}
	}
	if len(k.lacks(ids)) == 0 {
		return nil
	}
	return silent
}

func (k *Service) lacks(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, here := k.ring.Get(id); return here })
}

// needed returns the ids of the keys that the state needs.
func needed(r state.Reader) []string {
	var ids []string
	for _, v := range state.SecretValues.All(r) {
		if v.Destroyed.IsZero() {
			ids = append(ids, v.Key)
		}
	}
	return ids
}

// HandOver sends all keys to a member that will become a voter.
func (k *Service) HandOver(ctx context.Context, node string) error {
	_ = k.fetch(ctx, needed(k.cfg.State.View())) // a permanently lost voter must not prevent its replacement
	keys := k.ring.All()
	if len(keys) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, perNode)
	defer cancel()
	return k.give(ctx, node, keys)
}

// Run keeps the keys of this node in line with the state until ctx ends: it requests missing keys from other voters,
// and destroys the keys of destroyed values. It rests until a recovery is approved: the restore may be undone.
func (k *Service) Run(ctx context.Context) error { return k.cfg.State.RunUnfrozen(ctx, k.run) }

func (k *Service) run(ctx context.Context, view func() *state.View) error {
	watch := k.cfg.State.Watch(core.KindSecretValue, core.KindMember)
	defer watch.Stop()
	pause := retry.Backoff{First: firstRetry, Most: lastRetry}
	for {
		complete, err := k.sync(ctx, view)
		if err != nil && ctx.Err() == nil {
			k.log.Warn("the keys of secrets are not complete here", "error", err)
		}
		again := time.Duration(1<<63 - 1)
		if !complete {
			again = pause.Next()
		} else {
			pause.Reset()
		}
		if err := watch.WaitAny(ctx, again); err != nil {
			return err
		}
	}
}

// sync does one round of Run. complete reports that nothing remains to do until the state changes.
func (k *Service) sync(ctx context.Context, view func() *state.View) (complete bool, err error) {
	if !k.keeps() {
		return true, nil
	}
	isPostponed, err := k.destroy(ctx, view)
	if err != nil {
		return false, err
	}
	ids := needed(view())
	if len(k.lacks(ids)) == 0 {
		return !isPostponed, nil
	}
	if err := k.fetch(ctx, ids); err != nil {
		return false, err
	}
	return len(k.lacks(ids)) == 0 && !isPostponed, nil
}

// Lost reports whether this node does not have the key of a value. If that lasts, no voter has it.
func (k *Service) Lost(v *core.SecretValue) bool {
	_, here := k.ring.Get(v.Key)
	return !here && v.Destroyed.IsZero() && k.keeps()
}
