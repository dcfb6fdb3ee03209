package main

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

	"github.com/instarhq/instar/cmd/instar/secretsource"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/textfile"
)

func recoveryKeyFlag() cli.Flag {
	return &cli.StringFlag{Name: "recovery-key", Usage: "the `FILE` with the recovery key; it is not sent to the cluster"}
}

func (u *ui) recoveryKeyCommand() *cli.Command {
	return &cli.Command{
		Name: "recovery-key", Usage: "create the key that is needed to restore secrets from snapshots",
		Description: "From now on, snapshots contain the secrets, encrypted for this key. The key is printed once and not stored, so keep it, and keep it\n" +
			"apart from the snapshots. The cluster stores only the public key. A new key is for later snapshots; older ones need the older key.\n\n" +
			"Examples:\n  instar secret recovery-key > recovery.key\n  instar secret recovery-key -recipient age1…",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "recipient", Usage: "the public part of an existing age `KEY`"},
			reasonFlag(),
		},
		Action: noArgument(u.recoveryKey),
	}
}

func (u *ui) recoveryKey(c *cli.Context, api *client.Client) error {
	recipient, secret := c.String("recipient"), ""
	if recipient == "" {
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return fmt.Errorf("make a key: %w", err)
		}
		recipient, secret = identity.Recipient().String(), identity.String()
	}
	receipt, err := api.SetRecoveryKey(c.Context, writeOptions(c), recipient)
	if err != nil {
		return err
	}
	if machine(c) {
		return u.show(c, map[string]any{"receipt": receipt, "recipient": recipient, "key": secret}, nil)
	}
	if secret != "" {
		if _, err := fmt.Fprintf(u.out, "# recovery key of instar, for %s\n%s\n", recipient, secret); err != nil {
			return fmt.Errorf("the new key is in use, but could not be saved; run the command again: %w", err)
		}
	}
	say(u.err, "snapshots now contain the secrets, encrypted for this key. Keep it apart from the snapshots; it is not shown again\n")
	return nil
}

func (u *ui) recoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "restore lost keys of secrets from a snapshot", ArgsUsage: "SNAPSHOT",
		Description: "instar snapshot restore does the same. The recovery key is not sent to the cluster.\n\n" +
			"Example:\n  instar secret recover main-g1-s2041-20261123T015000Z.instar -recovery-key recovery.key",
		Flags: []cli.Flag{recoveryKeyFlag()},
		Action: func(c *cli.Context) error {
			path, err := one(c, "snapshot")
			if err != nil {
				return err
			}
			api, err := connect(c)
			if err != nil {
				return err
			}
			sealed, err := sealedSecrets(c.Context, api, path)
			if err != nil {
				return err
			}
			if sealed == nil || len(sealed.Sealed) == 0 {
				return &exitError{code: exitFailed, message: path + " contains no keys of secrets", hint: "set the secrets again; instar secret list shows them"}
			}
			keys, err := u.openSecrets(c, sealed)
			if err != nil {
				return err
			}
			return u.adopt(c, api, keys)
		},
	}
}

// sealedSecrets reads the encrypted keys of secrets from a snapshot: a local file, or a URL that the node reads.
func sealedSecrets(ctx context.Context, api *client.Client, path string) (*core.SnapshotSecrets, error) {
	if strings.Contains(path, "://") {
		report, err := api.VerifySnapshot(ctx, path, nil, false)
		return report.Manifest.Secrets, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = file.Close() }() // only read
	manifest, _, err := readSnapshot(file, audit.Trust{}, false)
	return manifest.Secrets, err
}

// readSecretKeys returns the decrypted keys of a snapshot; none if it has none. complete: they are those of all its secrets.
func (u *ui) readSecretKeys(c *cli.Context, api *client.Client, path string) (keys []core.SecretKey, complete bool, err error) {
	sealed, err := sealedSecrets(c.Context, api, path)
	if err != nil || sealed == nil || len(sealed.Sealed) == 0 {
		return nil, false, err
	}
	keys, err = u.openSecrets(c, sealed)
	return keys, err == nil && sealed.Problem == "", err
}

// readSecretKeysAfterRestore is readSecretKeys for a snapshot in a bucket. Without a recovery key it only warns.
func (u *ui) readSecretKeysAfterRestore(c *cli.Context, api *client.Client, path string) (keys []core.SecretKey, err error) {
	var sealed *core.SnapshotSecrets
	err = retryAfterRestore(c.Context, func() error {
		sealed, err = sealedSecrets(c.Context, api, path)
		return err
	})
	if err == nil && (sealed == nil || len(sealed.Sealed) == 0) {
		return nil, nil
	}
	hint := fmt.Sprintf("instar secret recover '%s' -recovery-key FILE", path)
	if !c.IsSet("recovery-key") && !u.prompts {
		say(u.err, "%s secrets are not restored without the recovery key: %s\n", u.style.Warn("!"), hint)
		return nil, nil
	}
	if err == nil {
		keys, err = u.openSecrets(c, sealed)
	}
	if err != nil {
		return nil, &exitError{code: exitFailed, message: "the state is restored, but not the secrets: " + err.Error(), hint: hint}
	}
	return keys, nil
}

// openSecrets decrypts the keys of a snapshot with the recovery key.
func (u *ui) openSecrets(c *cli.Context, sealed *core.SnapshotSecrets) ([]core.SecretKey, error) {
	text, err := u.readRecoveryKey(c, sealed)
	if err != nil {
		return nil, err
	}
	identities, err := secretsource.ParseIdentities(text)
	if err != nil {
		return nil, usage("this is not a recovery key: %v", err)
	}
	r, err := age.Decrypt(bytes.NewReader(sealed.Sealed), identities...)
	if err != nil {
		return nil, &exitError{code: exitDenied, message: "the snapshot needs another recovery key: that of " + sealed.Recipient}
	}
	var keys []core.SecretKey
	if err := json.NewDecoder(r).Decode(&keys); err != nil {
		return nil, &exitError{code: exitFailed, message: "the keys of secrets in the snapshot are damaged"}
	}
	return keys, nil
}

func (u *ui) readRecoveryKey(c *cli.Context, sealed *core.SnapshotSecrets) ([]byte, error) {
	if path := c.String("recovery-key"); path != "" {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("-recovery-key: %w", err)
		}
		return text, nil
	}
	f, ok := u.in.(*os.File)
	if !ok || !u.prompts {
		return nil, usage("the snapshot has %d secrets, which need the recovery key", sealed.Values).
			withHint("give -recovery-key FILE, or -without-secrets to restore without them")
	}
	text, err := readHidden(f, u.out, fmt.Sprintf("The snapshot has %d secrets. Recovery key (%s): ", sealed.Values, sealed.Recipient))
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
		if err == nil || !core.Retryable(err) && code != core.CodeUnsupported && code != core.CodeNotFound || time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return err
		}
	}
}

// adopt sends the decrypted keys to the cluster.
func (u *ui) adopt(c *cli.Context, api *client.Client, keys []core.SecretKey) error {
	ctx, cancel := context.WithTimeout(c.Context, adoptTimeout)
	defer cancel()
	err := retryAfterRestore(ctx, func() error {
		out, err := api.AdoptSecretKeys(ctx, client.Write{}, keys)
		if err == nil && !machine(c) {
			say(u.out, "%s %d secrets can be decrypted again\n", u.style.Good("✔"), out.Keys)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the state is restored, but not the secrets: %w", err)
	}
	return nil
}
