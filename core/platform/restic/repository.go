package restic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// Init creates the repository. It fails if there is one.
func (r *Repository) Init(ctx context.Context) error { return r.run(ctx, call{args: []string{"init"}}) }

// ID returns the identity of the repository.
func (r *Repository) ID(ctx context.Context) (string, error) {
	config, err := readJSON[struct{ ID string }](ctx, r, "cat", "config")
	return config.ID, err
}

// AddKey adds a password to the repository, and returns the access with it. user names it in `restic key list`.
func (r *Repository) AddKey(ctx context.Context, user, password string) (Access, error) {
	added := *r
	added.Password, added.KeyHint = password, ""
	add := call{args: []string{"key", "add", "--user", user}, feed: func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, password+"\n")
		return err
	}}
	if err := r.runLocked(ctx, add, 0); err != nil {
		return Access{}, err
	}
	keys, err := readJSON[[]struct {
		ID      string
		Current bool
	}](ctx, &added, "key", "list")
	for _, key := range keys {
		if key.Current {
			added.KeyHint = key.ID
		}
	}
	return added.Access, err
}

// idsAtOnce limits the arguments of one call.
const idsAtOnce = 500

// Forget removes snapshots. Their data stays until Prune.
func (r *Repository) Forget(ctx context.Context, ids []string) error {
	for some := range slices.Chunk(ids, idsAtOnce) {
		if err := r.runLocked(ctx, call{args: append([]string{"forget"}, some...)}, 0); err != nil {
			return err
		}
	}
	return nil
}

// Prune deletes the data that no snapshot has. It can be interrupted at any time.
func (r *Repository) Prune(ctx context.Context) error {
	return r.runLocked(ctx, call{args: []string{"prune"}, yields: true}, 0)
}

// Uncached returns the repository without its cache, which would hide damage in the store.
func (r *Repository) Uncached() *Repository {
	uncached := *r
	uncached.CacheDir = ""
	return &uncached
}

// Share selects the packs that a check reads. The zero value selects none.
type Share struct {
	// Of divides the packs into at most 256 groups. Consecutive values of Number select each group in turn.
	Number, Of int
	Percent    int // at random, if Of is 0
}

// Check verifies the structure of the repository, and reads a share of its data. Only reading finds a damaged
// pack. It waits for the lock of another process until that is stale, and meanwhile calls onLocked, which may be nil.
func (r *Repository) Check(ctx context.Context, share Share, onLocked func()) (found Damage, err error) {
	c := call{args: []string{"check"}, yields: true, onLocked: onLocked, onMessage: found.note}
	if share.Of > 0 {
		c.args = append(c.args, fmt.Sprintf("--read-data-subset=%d/%d", share.Number%share.Of+1, share.Of))
	} else if share.Percent > 0 {
		c.args = append(c.args, fmt.Sprintf("--read-data-subset=%d%%", share.Percent))
	}

	err = r.Uncached().runLocked(ctx, c, staleAfter) // restic would make a new cache, which a kill leaves behind
	return found, err
}

func readJSON[T any](ctx context.Context, r *Repository, args ...string) (value T, err error) {
	out, err := r.read(ctx, append(args, "--json")...)
	if err != nil {
		return value, err
	}
	if err := json.Unmarshal(out, &value); err != nil {
		return value, fmt.Errorf("the output of restic %s: %w", args[0], err)
	}
	return value, nil
}
