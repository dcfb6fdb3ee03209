package main

import (
	"fmt"
	"os/user"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/feature/backup/restore"
)

func restoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "prepare a data directory without a store to start from a snapshot",
		UsageText: "instard restore -data-dir DIR FILE\n" +
			"instard restore -config /etc/instar/instard.hcl s3://backups/main-g1-s2041-20261123T015000Z.instar",
		Description: "Verifies the snapshot and copies it into the data directory; the next start of instard " +
			"restores it. Running instances\n" +
			"are found, and not changed before `instar recovery approve`, or with -rebuild before every node has " +
			"reported them.\n" +
			"If instard already runs and waits to join a cluster, use `instar snapshot restore` instead.",
		ArgsUsage: "FILE",
		Flags: []cli.Flag{
			configFlag(), dataDirFlag(),
			&cli.BoolFlag{
				Name: "rebuild", Usage: "approve the recovery automatically when every node has reported its instances",
			},
			&cli.BoolFlag{Name: "accept-damage", Usage: "accept damaged records as holes of the audit log"},
			&cli.StringFlag{Name: "reason", Usage: "why; kept in the audit log"},
		},
		Action: stage,
	}
}

func stage(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	if c.Args().Len() != 1 {
		return usagef("expected one snapshot: a file, or its URL in a bucket")
	}
	if err := exportNodeOutbound(c, dir); err != nil {
		return err
	}
	principal := "local"
	if u, err := user.Current(); err == nil {
		principal = "local:" + u.Username
	}
	manifest, err := restore.Stage(c.Context, dir, c.Args().First(),
		core.Meta{Principal: principal, Reason: c.String("reason")},
		restore.Options{Rebuild: c.Bool("rebuild"), AcceptDamage: c.Bool("accept-damage")}, daemon.CheckState)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "the next start of instard restores cluster %s with %d records from %s\n",
		manifest.Cluster, manifest.Head.Size, manifest.Created.Local().Format("2006-01-02 15:04:05"))
	return err
}
