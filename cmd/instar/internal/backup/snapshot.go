package backup

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/secretkeys"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) snapshotCommand() *cli.Command {
	artifacts := &cli.BoolFlag{Name: "artifacts", Usage: "include the artifacts of all revisions in use"}
	volumes := &cli.BoolFlag{
		Name: "volumes", Usage: "include the latest snapshot of the volumes of each service",
	}
	keys := &cli.StringSliceFlag{Name: "key", Usage: "the trusted public `KEY` of a node (may be repeated)"}
	place := &cli.StringFlag{
		Name: "in", Usage: "a directory of the node, or a bucket (s3://NAME?region=…, azblob://NAME)", Required: true,
	}
	keep := &cli.IntFlag{
		Name:  "keep",
		Usage: "keep the latest `N` snapshots of each generation of the log (a restore starts a new generation)",
	}
	keepFor := &cli.DurationFlag{Name: "keep-for", Usage: "keep snapshots that are younger, for example 720h"}
	return &cli.Command{
		Name: "snapshot", Usage: "files with the cluster's state, by default without volumes: save, restore, …",
		Subcommands: []*cli.Command{
			{
				Name: "save", Usage: "save a snapshot of the current state", ArgsUsage: "[FILE]",
				Description: "Examples:\n  instar snapshot save before-the-move.instar\n" +
					"  instar snapshot save -to s3://backups?region=eu-central-1 -artifacts",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "to", Usage: "save it to a directory of the node, or to a bucket, instead of a local file"},
					artifacts, volumes, acceptMissingFlag(), encryptFlag(),
				},
				Action: connect.Action(u.snapshotSave),
			},
			{
				Name: "inspect", Usage: "show the contents of a snapshot file", ArgsUsage: "FILE",
				Description: "Example:\n  instar snapshot inspect before-the-move.instar\n\n" +
					"Reads only the beginning of the file; instar snapshot verify reads all of it.",
				Flags: []cli.Flag{keys, secretkeys.Flag()}, Action: u.snapshotInspect,
			},
			{
				Name: "verify", Usage: "verify a snapshot file", ArgsUsage: "FILE",
				Description: "Examples:\n  instar snapshot verify before-the-move.instar -key main/n1+…\n" +
					"  instar snapshot verify s3://backups/main-g1-s2041-….instar -deep\n\n" +
					"A local file is verified without a daemon. With -deep, the node restores the snapshot into a " +
					"temporary directory, which verifies every record.",
				Flags: []cli.Flag{
					keys, secretkeys.Flag(), &cli.BoolFlag{Name: "deep", Usage: "restore it into a temporary directory of the node"},
				},
				Action: u.snapshotVerify,
			},
			{
				Name: "restore", Usage: "restore the state of a cluster from a snapshot", ArgsUsage: "FILE",
				Description: "Examples:\n  instar snapshot restore main-g1-s2041-20261123T015000Z.instar\n" +
					"  instar snapshot restore s3://backups/main-g1-….instar -rebuild\n\n" +
					"On a node that has not joined a cluster yet, this creates the cluster from the snapshot. In a " +
					"running cluster, connect to the leader:\n" +
					"the snapshot replaces the state. In both cases, running instances are not changed before you " +
					"approve the recovery.",
				Flags: []cli.Flag{
					&cli.BoolFlag{
						Name: "rebuild", Usage: "approve the recovery automatically when every node has reported its instances",
					},
					&cli.BoolFlag{Name: "approve", Usage: "wait for the reports of all nodes, show them, and ask for approval"},
					&cli.BoolFlag{Name: "wait", Usage: "with -approve: wait until the recovery has ended"},
					&cli.BoolFlag{
						Name: "empty", Usage: "for a new node without a cluster block: replace the unused cluster that it has founded",
					},
					ui.YesFlag(),
					secretkeys.Flag(),
					&cli.BoolFlag{
						Name: "without-secrets", Usage: "do not read the keys of secrets from the snapshot: the cluster still has them",
					},
					&cli.BoolFlag{
						Name:  "accept-lost-secrets",
						Usage: "restore although secrets cannot be decrypted afterwards; you must set them again",
					},
					&cli.DurationFlag{
						Name: "timeout", Value: 2 * time.Minute, Usage: "with -approve: how long to wait for the reports",
					},
					acceptDamageFlag(""),
					ui.ReasonFlag(),
				},
				Action: u.snapshotRestore,
			},
			u.snapshotRepairCommand(),
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the snapshots in a directory or bucket",
				Description: "Example:\n  instar snapshot list -in /backup",
				Flags:       []cli.Flag{place, &cli.BoolFlag{Name: "all", Usage: "include snapshots of other clusters"}},
				Action:      connect.NoArgument(u.snapshotList),
			},
			{
				Name: "prune", Usage: "delete old snapshots of this cluster; the latest always stays",
				Description: "Example:\n  instar snapshot prune -in /backup -keep 14",
				Flags:       []cli.Flag{place, keep, keepFor}, Action: connect.NoArgument(u.snapshotPrune),
			},
			{
				Name: "drill", Usage: "test the latest snapshot: restore it into a temporary directory",
				Description: "Example:\n  instar snapshot drill -in /backup",
				Flags:       []cli.Flag{place, keys}, Action: connect.NoArgument(u.snapshotDrill),
			},
			u.scheduleCommand(artifacts, keep, keepFor),
		},
	}
}

// completeMark is green only for a snapshot that lacks no data of volumes, except the accepted ones.
func (u commands) completeMark(m *core.Manifest, accepted ...string) string {
	if len(m.MissingVolumes(accepted...)) > 0 || m.Damage.Text != "" {
		return u.Style.Warn("!")
	}
	return u.Style.Good("✔")
}

// printMissing shows what cannot be restored from a snapshot, and what it does not protect.
func (u commands) printMissing(manifest *core.Manifest, isEncrypted bool) {
	u.printDamage(manifest.Damage)
	if manifest.HasVolumes() && !isEncrypted {
		u.Say("  %s %s\n", u.Style.Warn("!"), notEncrypted)
	}
	if x := manifest.Secrets; x != nil && x.Problem != "" {
		u.Say("  %s secrets cannot be restored from it: %s\n", u.Style.Warn("!"), table.Clean(x.Problem))
		if x.Recipient == "" {
			u.Say("    to create a recovery key: instar secret recovery-key\n")
		}
	}
	for _, m := range manifest.Missing {
		if m.Driver == core.VolumesDriver {
			u.Say("  %s the data of a service is not included: %s\n", u.Style.Warn("!"), table.Clean(m.Reason))
			continue
		}
		u.Say("  %s artifact %s of driver %s is not included: %s\n",
			u.Style.Warn("!"), m.Digest, m.Driver, table.Clean(m.Reason))
	}
}

// readSnapshot reads the manifest of a snapshot, and with whole verifies all of it.
func readSnapshot(r io.Reader, trust audit.Trust, whole bool) (core.Manifest, []string, error) {
	s, err := snapshotfile.Open(r, trust)
	if err != nil {
		return core.Manifest{}, nil, err
	}
	defer s.Close()
	if whole {
		err = s.Verify()
	}
	return s.Manifest, s.SignedBy, err
}

func trustOf(c *cli.Context) (audit.Trust, error) {
	keys, err := audit.Verifiers(ui.ListFlag(c, "key")...)
	return audit.Trust{Keys: keys}, err
}

func (u commands) snapshotInspect(c *cli.Context) error { return u.examine(c, false) }

func (u commands) snapshotVerify(c *cli.Context) error {
	path, err := ui.OneArgument(c, "file")
	if err != nil {
		return err
	}
	if _, err := os.Stat(path); err == nil && !c.Bool("deep") {
		return u.examine(c, true)
	}
	if abs, err := filepath.Abs(path); err == nil && !strings.Contains(path, "://") {
		path = abs
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	done := u.Waiting("checking " + path)
	report, err := api.VerifySnapshot(c.Context, path, ui.ListFlag(c, "key"), c.Bool("deep"))
	done()
	if err != nil {
		return err
	}
	return u.Show(c, report, func() error { return u.report(&report, false) })
}

// examine shows a local snapshot file, and with whole verifies it.
func (u commands) examine(c *cli.Context, whole bool) error {
	path, err := ui.OneArgument(c, "file")
	if err != nil {
		return err
	}
	trust, err := trustOf(c)
	if err != nil {
		return err
	}
	snapshot, report := secretkeys.NewSnapshot(u.UI, c, path), core.SnapshotReport{File: path}
	err = snapshot.Read(func(file io.Reader) (err error) {
		began := time.Now()
		report.Manifest, report.SignedBy, err = readSnapshot(file, trust, whole)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		report.Records, report.Took = report.Manifest.Head.Size, core.Duration(time.Since(began).Round(time.Millisecond))
		if whole {
			return snapshotfile.CheckDamage(&report.Manifest)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return u.Show(c, report, func() error {
		if whole {
			u.SayDone("the file is complete and unchanged\n")
		}
		return u.report(&report, snapshot.Encrypted)
	})
}

func (u commands) report(r *core.SnapshotReport, isEncrypted bool) error {
	m := &r.Manifest
	t := table.New("", "")
	t.Row("cluster", m.Cluster+" "+m.ClusterID+", generation "+fmt.Sprint(m.Generation))
	t.Row("taken", m.Created.Local().Format(time.RFC3339)+" by "+m.Node+", instard "+m.Version)
	t.Row("audit log", fmt.Sprintf("%d records, root %s", m.Head.Size, m.Head.Root))
	t.Row("state", table.Size(m.State.Bytes))
	volumes := 0
	for _, a := range m.Artifacts {
		if a.Driver == core.VolumesDriver {
			volumes++
		}
	}
	missing := slices.DeleteFunc(slices.Clone(m.Missing), func(a core.MissingArtifact) bool {
		return a.Driver == core.VolumesDriver
	})
	t.Row("artifacts", fmt.Sprintf("%d, and %d missing", len(m.Artifacts)-volumes, len(missing)))
	if volumes > 0 {
		t.Row("data", "of "+english.Count(volumes, "service"))
	}
	if s := m.Secrets; s != nil {
		switch {
		case len(s.Sealed) == 0:
			t.Row("secrets", u.Style.Warn(fmt.Sprintf("%d, without their keys", s.Values)))
		default:
			t.Row("secrets", fmt.Sprintf("%d, for the recovery key %s", s.Values, s.Recipient))
		}
	}
	switch {
	case len(r.SignedBy) > 0:
		t.Row("signed by", strings.Join(r.SignedBy, ", "))
	default:
		t.Row("signed by", u.Style.Warn("not checked (give trusted keys with -key)"))
	}
	if r.Restored && m.Damage.Holes != "" {
		t.Row("restored", u.Style.Warn(fmt.Sprintf("%d services, in %s", r.Services, r.Took)))
	} else if r.Restored {
		t.Row("restored", u.Style.Good(fmt.Sprintf("%d services, every record verified, in %s", r.Services, r.Took)))
	}
	defer u.printMissing(m, isEncrypted)
	return t.Write(u.Out, u.Style)
}

func (u commands) snapshotList(c *cli.Context, api *client.Client) error {
	files, err := api.Snapshots(c.Context, c.String("in"), c.Bool("all"))
	if err != nil {
		return err
	}
	return u.Show(c, files, func() error { return u.files(files) })
}

func (u commands) files(files []core.SnapshotFile) error {
	t := table.New("TAKEN", "RECORDS", "SIZE", "NAME")
	for _, f := range files {
		t.Row(f.Time.Local().Format("2006-01-02 15:04:05"), fmt.Sprint(f.Seq), table.Size(f.Bytes), f.Name)
	}
	return t.Write(u.Out, u.Style)
}

func (u commands) snapshotPrune(c *cli.Context, api *client.Client) error {
	files, err := api.PruneSnapshots(c.Context, client.Write{}, c.String("in"), c.Int("keep"),
		core.Duration(c.Duration("keep-for")))
	if err != nil {
		return err
	}
	return u.Show(c, files, func() error {
		u.Say("%d deleted\n", len(files))
		return u.files(files)
	})
}

func (u commands) snapshotDrill(c *cli.Context, api *client.Client) error {
	done := u.Waiting("restoring the latest snapshot in " + c.String("in") + " into a temporary directory")
	report, err := api.Drill(c.Context, c.String("in"), ui.ListFlag(c, "key"))
	done()
	if err != nil {
		return err
	}
	return u.Show(c, report, func() error {
		u.Say("%s %s\n", u.completeMark(&report.Manifest), report.File)
		if report.Unrecorded != "" {
			u.SayErr("%s\n", u.Style.Warn("this drill is not recorded in the audit log: "+report.Unrecorded))
		}
		return u.report(&report, false)
	})
}
