// Package secretkeys decrypts a snapshot and its keys of secrets with the recovery key, and gives the keys
// to the cluster.
package secretkeys

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Sealed reads the encrypted keys of secrets.
func (s *Snapshot) Sealed(api *client.Client) (sealed *core.SnapshotSecrets, err error) {
	if s.InBucket() {
		report, err := api.VerifySnapshot(s.c.Context, s.Path, nil, false)
		return report.Manifest.Secrets, err
	}
	err = s.Read(func(file io.Reader) error {
		snapshot, err := snapshotfile.Open(file, audit.Trust{})
		if err != nil {
			return err
		}
		defer snapshot.Close()
		sealed = snapshot.Manifest.Secrets
		return nil
	})
	return sealed, err
}

// Keys returns the decrypted keys of a snapshot; none if it has none. complete: they are those of all its secrets.
func (s *Snapshot) Keys(api *client.Client) (keys []core.SecretKey, complete bool, err error) {
	sealed, err := s.Sealed(api)
	if err != nil || sealed == nil || len(sealed.Sealed) == 0 {
		return nil, false, err
	}
	keys, err = s.Unseal(sealed)
	return keys, err == nil && sealed.Problem == "", err
}

// KeysAfterRestore is Keys for a snapshot in a bucket. Without a recovery key it only warns.
func (s *Snapshot) KeysAfterRestore(api *client.Client) (keys []core.SecretKey, err error) {
	u, c := s.u, s.c
	var sealed *core.SnapshotSecrets
	err = retryAfterRestore(c.Context, func() error {
		sealed, err = s.Sealed(api)
		return err
	})
	if err == nil && (sealed == nil || len(sealed.Sealed) == 0) {
		return nil, nil
	}
	hint := fmt.Sprintf("instar secret recover '%s' -recovery-key FILE", s.Path)
	if !c.IsSet("recovery-key") && !u.CanPrompt {
		u.SayErr("%s secrets are not restored without the recovery key: %s\n", u.Style.Warn("!"), hint)
		return nil, nil
	}
	if err == nil {
		keys, err = s.Unseal(sealed)
	}
	if err != nil {
		return nil, ui.Failed("the state is restored, but not the secrets: %v", err).WithHint("%s", hint)
	}
	return keys, nil
}

// Unseal decrypts the keys of the snapshot with the recovery key.
func (s *Snapshot) Unseal(sealed *core.SnapshotSecrets) ([]core.SecretKey, error) {
	err := s.loadKey(fmt.Sprintf("The snapshot has %d secrets. Recovery key (%s): ", sealed.Values, sealed.Recipient),
		ui.Usage("the snapshot has %d secrets, which need the recovery key", sealed.Values).
			WithHint("give -recovery-key FILE, or -without-secrets to restore without them"))
	if err != nil {
		return nil, err
	}
	return Decrypt(sealed, s.key)
}

// Decrypt is Unseal with the recovery key at hand.
func Decrypt(sealed *core.SnapshotSecrets, identities []age.Identity) ([]core.SecretKey, error) {
	r, err := age.Decrypt(bytes.NewReader(sealed.Sealed), identities...)
	if err != nil {
		return nil, ui.Denied("the snapshot needs another recovery key: that of %s", sealed.Recipient)
	}
	var keys []core.SecretKey
	if err := json.NewDecoder(r).Decode(&keys); err != nil {
		return nil, ui.Failed("the keys of secrets in the snapshot are damaged")
	}
	return keys, nil
}

// adoptTimeout is how long a restored cluster may take to answer again.
const adoptTimeout = 2 * time.Minute

// retryAfterRestore repeats a request while instard restarts after a restore.
func retryAfterRestore(ctx context.Context, request func() error) error {
	deadline := time.Now().Add(adoptTimeout)
	for {
		err := request()
		code := core.CodeOf(err)
		if err == nil || !core.Retryable(err) && code != core.CodeUnsupported && code != core.CodeNotFound ||
			time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return err
		}
	}
}

// Adopt sends the decrypted keys to the cluster.
func Adopt(u *ui.UI, c *cli.Context, api *client.Client, keys []core.SecretKey) error {
	ctx, cancel := context.WithTimeout(c.Context, adoptTimeout)
	defer cancel()
	err := retryAfterRestore(ctx, func() error {
		out, err := api.AdoptSecretKeys(ctx, client.Write{}, keys)
		switch {
		case err != nil, ui.ForPrograms(c):
		case out.Keys == 0:
			u.SayDone("the keys of the secrets are restored already\n")
		default:
			u.SayDone("the cluster has %s of secrets again\n", english.Count(out.Keys, "key"))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the state is restored, but not the secrets: %w", err)
	}
	return nil
}
