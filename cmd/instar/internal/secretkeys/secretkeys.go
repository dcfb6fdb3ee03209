// Package secretkeys decrypts the keys of secrets in a snapshot with the recovery key, and gives them to the cluster.
package secretkeys

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/secretsource"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/sdk/textfile"
)

// Flag is the flag -recovery-key, which Open reads.
func Flag() cli.Flag {
	return &cli.StringFlag{Name: "recovery-key", Usage: "the `FILE` with the recovery key; it is not sent to the cluster"}
}

// Sealed reads the encrypted keys of secrets from a snapshot: a local file, or a URL that the node reads.
func Sealed(ctx context.Context, api *client.Client, path string) (*core.SnapshotSecrets, error) {
	if strings.Contains(path, "://") {
		report, err := api.VerifySnapshot(ctx, path, nil, false)
		return report.Manifest.Secrets, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = file.Close() }() // only read
	snapshot, err := snapshotfile.Open(file, audit.Trust{})
	if err != nil {
		return nil, err
	}
	defer snapshot.Close()
	return snapshot.Manifest.Secrets, nil
}

// Read returns the decrypted keys of a snapshot; none if it has none. complete: they are those of all its secrets.
func Read(u *ui.UI, c *cli.Context, api *client.Client, path string) (keys []core.SecretKey, complete bool, err error) {
	sealed, err := Sealed(c.Context, api, path)
	if err != nil || sealed == nil || len(sealed.Sealed) == 0 {
		return nil, false, err
	}
	keys, err = Open(u, c, sealed)
	return keys, err == nil && sealed.Problem == "", err
}

// ReadAfterRestore is Read for a snapshot in a bucket. Without a recovery key it only warns.
func ReadAfterRestore(u *ui.UI, c *cli.Context, api *client.Client, path string) (keys []core.SecretKey, err error) {
	var sealed *core.SnapshotSecrets
	err = retryAfterRestore(c.Context, func() error {
		sealed, err = Sealed(c.Context, api, path)
		return err
	})
	if err == nil && (sealed == nil || len(sealed.Sealed) == 0) {
		return nil, nil
	}
	hint := fmt.Sprintf("instar secret recover '%s' -recovery-key FILE", path)
	if !c.IsSet("recovery-key") && !u.CanPrompt {
		u.SayErr("%s secrets are not restored without the recovery key: %s\n", u.Style.Warn("!"), hint)
		return nil, nil
	}
	if err == nil {
		keys, err = Open(u, c, sealed)
	}
	if err != nil {
		return nil, ui.Failed("the state is restored, but not the secrets: %v", err).WithHint("%s", hint)
	}
	return keys, nil
}

// Open decrypts the keys of a snapshot with the recovery key.
func Open(u *ui.UI, c *cli.Context, sealed *core.SnapshotSecrets) ([]core.SecretKey, error) {
	text, err := readRecoveryKey(u, c, sealed)
	if err != nil {
		return nil, err
	}
	identities, err := secretsource.ParseIdentities(text)
	if err != nil {
		return nil, ui.Usage("this is not a recovery key: %v", err)
	}
	return Decrypt(sealed, identities)
}

// Decrypt is Open with the recovery key at hand.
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

func readRecoveryKey(u *ui.UI, c *cli.Context, sealed *core.SnapshotSecrets) ([]byte, error) {
	if path := c.String("recovery-key"); path != "" {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("-recovery-key: %w", err)
		}
		return text, nil
	}
	f, ok := u.In.(*os.File)
	if !ok || !u.CanPrompt {
		return nil, ui.Usage("the snapshot has %d secrets, which need the recovery key", sealed.Values).
			WithHint("give -recovery-key FILE, or -without-secrets to restore without them")
	}
	text, err := ui.ReadHidden(f, u.Out,
		fmt.Sprintf("The snapshot has %d secrets. Recovery key (%s): ", sealed.Values, sealed.Recipient))
	if err != nil {
		return nil, fmt.Errorf("read the recovery key: %w", err)
	}
	return text, nil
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
		if err == nil && !ui.ForPrograms(c) {
			u.SayDone("%d secrets can be decrypted again\n", out.Keys)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the state is restored, but not the secrets: %w", err)
	}
	return nil
}
