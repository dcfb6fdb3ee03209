package security

import (
	"fmt"

	"filippo.io/age"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/secretkeys"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) recoveryKeyCommand() *cli.Command {
	return &cli.Command{
		Name: "recovery-key", Usage: "create the key that is needed to restore secrets from snapshots",
		Description: "From now on, snapshots contain the secrets, encrypted for this key. The key is printed once " +
			"and not stored, so keep it, and keep it\n" +
			"apart from the snapshots. The cluster stores only the public key. A new key is for later snapshots; " +
			"older ones need the older key.\n\n" +
			"Examples:\n  instar secret recovery-key > recovery.key\n  instar secret recovery-key -recipient age1…",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "recipient", Usage: "the public part of an existing age `KEY`"},
			ui.ReasonFlag(),
		},
		Action: connect.NoArgument(u.recoveryKey),
	}
}

func (u commands) recoveryKey(c *cli.Context, api *client.Client) error {
	recipient, secret := c.String("recipient"), ""
	if recipient == "" {
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return fmt.Errorf("make a key: %w", err)
		}
		recipient, secret = identity.Recipient().String(), identity.String()
	}
	receipt, err := api.SetRecoveryKey(c.Context, connect.Write(c), recipient)
	if err != nil {
		return err
	}
	if ui.ForPrograms(c) {
		return u.Show(c, map[string]any{"receipt": receipt, "recipient": recipient, "key": secret}, nil)
	}
	if secret != "" {
		if _, err := fmt.Fprintf(u.Out, "# recovery key of instar, for %s\n%s\n", recipient, secret); err != nil {
			return fmt.Errorf("the new key is in use, but could not be saved; run the command again: %w", err)
		}
	}
	u.SayErr("snapshots now contain the secrets, encrypted for this key. Keep it apart from the snapshots; it is not " +
		"shown again\n")
	return nil
}

func (u commands) recoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "restore lost keys of secrets from a snapshot", ArgsUsage: "SNAPSHOT",
		Description: "instar snapshot restore does the same. The recovery key is not sent to the cluster.\n\n" +
			"Example:\n  instar secret recover main-g1-s2041-20261123T015000Z.instar -recovery-key recovery.key",
		Flags: []cli.Flag{secretkeys.Flag()},
		Action: func(c *cli.Context) error {
			path, err := ui.OneArgument(c, "snapshot")
			if err != nil {
				return err
			}
			api, err := connect.Client(c)
			if err != nil {
				return err
			}
			snapshot := secretkeys.NewSnapshot(u.UI, c, path)
			sealed, err := snapshot.Sealed(api)
			if err != nil {
				return err
			}
			if sealed == nil || len(sealed.Sealed) == 0 {
				return ui.Failed("%s contains no keys of secrets", path).
					WithHint("set the secrets again; `instar secret list` shows them")
			}
			keys, err := snapshot.Unseal(sealed)
			if err != nil {
				return err
			}
			return secretkeys.Adopt(u.UI, c, api, keys)
		},
	}
}
