package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// notEncrypted is shown wherever a snapshot that is not encrypted gets or has the data of volumes.
const notEncrypted = "the data of volumes is not encrypted without -encrypt: anyone who can read the snapshot can " +
	"read it"

func encryptFlag() cli.Flag {
	return &cli.BoolFlag{Name: "encrypt", Usage: "encrypt the whole file; only the recovery key opens it"}
}

func acceptMissingFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "accept-missing", Usage: "with -volumes: a `SERVICE/VOLUME` that the snapshot may lack (may be repeated)",
	}
}

func snapshotParts(c *cli.Context) core.SnapshotParts {
	return core.SnapshotParts{Artifacts: c.Bool("artifacts"), Volumes: c.Bool("volumes"), Encrypt: c.Bool("encrypt")}
}

func (u commands) snapshotSave(c *cli.Context, api *client.Client) error {
	to := c.String("to")
	if (to == "") == (c.Args().Len() != 1) {
		return ui.Usage("expected either a local FILE, or -to with a directory of the node or a bucket")
	}
	if to == "" {
		return u.download(c, api, c.Args().First())
	}
	done := u.Waiting("saving a snapshot to " + to)
	saved, err := api.SaveSnapshotParts(c.Context, client.Write{}, to, snapshotParts(c))
	done()
	if err != nil {
		return err
	}
	return u.saved(c, api, &saved)
}

// download saves a snapshot to a local file, and verifies it.
func (u commands) download(c *cli.Context, api *client.Client, path string) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".snapshot-*")
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = os.Remove(file.Name()) }() // it has been renamed, unless there was an error
	var saved core.SnapshotSaved
	done := u.Waiting("saving a snapshot to " + path)
	saved.Manifest, err = receiveSnapshot(c.Context, api, file, snapshotParts(c))
	done()
	if local := new(*os.PathError); errors.As(err, local) {
		err = *local // the connection is not the cause
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		saved.File.Bytes, err = file.Seek(0, io.SeekCurrent)
	}
	err = errors.Join(err, file.Close())
	if err == nil {
		err = durable.Rename(file.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	saved.File.Name, saved.File.Seq, saved.File.Time = path, saved.Manifest.Head.Size, saved.Manifest.Created
	return u.saved(c, api, &saved)
}

// receiveSnapshot writes a new snapshot to w, and verifies it on the way. So it encrypts here, and not on the node.
func receiveSnapshot(
	ctx context.Context, api *client.Client, w io.Writer, parts core.SnapshotParts,
) (manifest core.Manifest, err error) {
	receive := func(w io.Writer) error {
		received, download := io.Pipe()
		verified := make(chan error)
		go func() {
			var err error
			manifest, _, err = readSnapshot(received, audit.Trust{}, true)
			_, _ = io.Copy(io.Discard, received) // so that the download ends
			verified <- err
		}()
		plain := core.SnapshotParts{Artifacts: parts.Artifacts, Volumes: parts.Volumes}
		err := api.DownloadSnapshotParts(ctx, io.MultiWriter(w, download), plain)
		return cmp.Or(err, download.Close(), <-verified)
	}
	if !parts.Encrypt {
		err = receive(w)
		return manifest, err
	}
	recipient, err := api.SnapshotRecipient(ctx)
	if err == nil {
		err = snapshotfile.Encrypt(w, recipient, receive)
	}
	return manifest, err
}

// saved shows a new snapshot. It returns an error if the snapshot lacks data that was requested.
func (u commands) saved(c *cli.Context, api *client.Client, s *core.SnapshotSaved) error {
	m, accepted := &s.Manifest, ui.ListFlag(c, "accept-missing")
	err := u.Show(c, s, func() error {
		u.Say("%s %s   %s   %d records of %s\n", u.completeMark(m, accepted...), s.File.Name, table.Size(s.File.Bytes),
			m.Head.Size, m.Head.Origin)
		u.printVolumeAges(c.Context, api, m)
		u.printMissing(m, c.Bool("encrypt"))
		return nil
	})
	var lacks []string
	for _, missing := range m.MissingVolumes(accepted...) {
		lacks = append(lacks, cmp.Or(missing.Volume, missing.Reason))
	}
	if err != nil || len(lacks) == 0 {
		return cmp.Or(err, snapshotfile.CheckDamage(m))
	}
	return ui.Failed("the snapshot is saved, but lacks data: %s", table.Clean(strings.Join(lacks, ", "))).
		WithHint("take the missing snapshots of volumes; for a volume that you save in another way, add " +
			"-accept-missing SERVICE/VOLUME")
}

// printVolumeAges says how old the data in a snapshot file is: it comes from volume snapshots, not from the volumes.
func (u commands) printVolumeAges(ctx context.Context, api *client.Client, m *core.Manifest) {
	if !m.HasVolumes() {
		return
	}
	all, err := connect.All(ctx, api.VolumeSnapshots, client.List{})
	if err != nil {
		u.Say("  %s the age of the volumes is not known: %s\n", u.Style.Warn("!"), table.Clean(err.Error()))
		return
	}

	for _, s := range all {
		if !slices.ContainsFunc(m.Artifacts, func(a core.SnapshotArtifact) bool { return a.Digest == s.Key() }) {
			continue
		}
		for _, v := range s.Volumes {
			u.Say("  volume %s is %s old (volume snapshot %s)\n",
				core.VolumeID(s.Service, v.Name), table.Span(m.Created.Sub(s.Taken)), s.Name)
		}
	}
}
