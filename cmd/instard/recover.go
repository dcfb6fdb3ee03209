package main

import (
	"fmt"
	"io"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/platform/aside"
)

func clusterCommand() *cli.Command {
	return &cli.Command{
		Name: "cluster", Usage: "commands for a cluster whose daemons are stopped",
		Subcommands: []*cli.Command{{
			Name: "recover", Usage: "recover a cluster that has lost most of its voters",
			UsageText: "instard cluster recover -config /etc/instar/instard.hcl -reason \"disks of n2 and n3 failed\"",
			Description: "Makes this node the only voter. Stop instard on all remaining nodes first, and run the " +
				"command on the one with the\n" +
				"latest state (see docs/operation/cluster.md). Changes that only the lost voters had are lost. Every other " +
				"node must join again\n" +
				"with a new data directory. Keep the old ones, which have the volumes of those nodes.",
			Flags: []cli.Flag{
				configFlag(), dataDirFlag(), &cli.BoolFlag{Name: "yes", Usage: "do not ask"},
				&cli.StringFlag{Name: "reason", Usage: "why; kept in the audit log"},
			},
			Action: recoverCluster,
		}, {
			Name: "renew", Usage: "replace the expired or damaged certificate of a voter",
			UsageText: "instard cluster renew -config /etc/instar/instard.hcl",
			Description: "Members renew their certificates automatically, but only while these are valid. After a " +
				"cluster was off for months, run\n" +
				"this command on every voter that is still a member, and then start instard there (see docs/operation/cluster.md).",
			Flags:  []cli.Flag{configFlag(), dataDirFlag()},
			Action: renewCertificate,
		}},
	}
}

func renewCertificate(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	node, expires, err := daemon.RenewCertificate(dir)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.App.Writer, "node %s has an interim certificate until %s\n", node, expires.Format(time.DateOnly))
	fmt.Fprintf(c.App.Writer, "next: start instard here; it gets a regular certificate when the cluster has a leader\n")
	return nil
}

func recoverCluster(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	if !c.Bool("yes") {
		sure, err := confirm(
			"The other voters of this cluster can then only join again with a new data directory. Continue? [y/N] ")
		if err != nil || !sure {
			return err
		}
	}
	logger, err := newLogger("warn", false, os.Stderr)
	if err != nil {
		return err
	}
	principal := "local:unknown"
	if u, err := user.Current(); err == nil {
		principal = "local:" + u.Username
	}
	r, err := daemon.Recover(c.Context, dir, core.Meta{Principal: principal, Reason: c.String("reason")}, logger)
	if err != nil {
		return err
	}
	w := c.App.Writer
	fmt.Fprintf(w, "node %s is now the only voter; the log continues as %s from record %d\n",
		r.Node, r.Receipt.Origin, r.Receipt.Seq)
	fmt.Fprintf(w, "before: %s, %d records, root %s\n", r.Previous.Origin, r.Previous.Size, r.Previous.Root)
	if r.Uncertain > 0 {
		fmt.Fprintf(w, "the last %d entries of the log are kept, although it is unknown whether they were acknowledged\n",
			r.Uncertain)
	}
	if r.Older != nil {
		printLoss(w, r.Older)
	}
	if len(r.Former) > 0 {
		fmt.Fprintf(w, "removed members: %s. Each must join again with %s\n",
			strings.Join(r.Former, " "), aside.NewDataDir)
		fmt.Fprintf(w, "next: start instard here, then: instar cluster token create\n")
		return nil
	}
	fmt.Fprintf(w, "next: start instard here\n")
	return nil
}

// printLoss lists the changes that an older store lacks.
func printLoss(w io.Writer, older *daemon.OlderStore) {
	if older.Revoked > 0 {
		fmt.Fprintf(w, "tokens that are revoked again: %d\n", older.Revoked)
	}
	if len(older.Lost) > 0 {
		fmt.Fprintf(w, "the store lacks these changes; repeat those that you still want:\n")
	}
	for _, change := range older.Lost {
		fmt.Fprintf(w, "  %s  %s  %s %s\n",
			change.Time.UTC().Format(time.DateTime+" UTC"), change.Principal, change.Verb, change.Object)
	}
	if !older.IsComplete {
		fmt.Fprintf(w, "the store may lack other changes, which this node has not listed\n")
	}
	fmt.Fprintf(w, "no instance starts or stops before you approve the recovery; instar status shows how\n")
}
