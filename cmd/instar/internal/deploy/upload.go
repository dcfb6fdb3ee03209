package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/restic/chunker"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/plugins/compute/process/pack"
)

// polynomial decides where pieces end. It is fixed, so that all clients cut the same content in the same way.
const polynomial = chunker.Pol(0x3DA3358B4DC173)

func uploadFlag() cli.Flag {
	return &cli.BoolFlag{Name: "upload", Usage: "upload this machine's files and folders, even if a node has their path"}
}

// planUploading makes a plan. It uploads the sources that the nodes lack, and adds them to the set.
func (u commands) planUploading(c *cli.Context, api *client.Client, set *core.Set) (core.Plan, error) {
	for i := range set.Services {
		if d := &set.Services[i]; c.Bool("upload") && canUpload(d) {
			if err := u.upload(c.Context, api, d); err != nil {
				return core.Plan{}, err
			}
		}
	}
	for {
		stop := u.ExplainDelay(set)
		plan, err := api.PlanFor(c.Context, c.String("reason"), *set)
		stop()
		cause, ok := core.AsError(err)
		at := slices.IndexFunc(set.Services, func(d core.Declared) bool {
			return ok && cause.Code == core.CodeNotFound && cause.Object == core.ArtifactObject(d.Name) && canUpload(&d)
		})
		if at < 0 {
			return plan, err
		}
		if err := u.upload(c.Context, api, &set.Services[at]); err != nil {
			return core.Plan{}, err
		}
	}
}

func canUpload(d *core.Declared) bool {
	info, err := os.Stat(d.Spec.Artifact.Source)
	return d.Upload == nil && d.Spec.Compute.TakesUploads() && filepath.IsAbs(d.Spec.Artifact.Source) &&
		err == nil && (info.IsDir() || info.Mode().IsRegular())
}

// upload sends the source of a service, and sets its Upload.
func (u commands) upload(ctx context.Context, api *client.Client, d *core.Declared) error {
	path := filepath.Clean(d.Spec.Artifact.Source)
	content, name, err := openSource(ctx, path)
	if err != nil {
		return ui.Failed("upload: %v", err)
	}
	defer func() { _ = content.Close() }() // only read
	upload := &core.Upload{Name: name}
	for suffix, into := range map[string]*[]byte{".sig": &upload.Signature, ".sigstore.json": &upload.Bundle} {
		*into, err = os.ReadFile(path + suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return ui.Failed("upload: %v", err)
		}
	}
	s := sender{api: api, service: d.Name}
	done := u.Waiting("uploading " + table.Clean(path))
	upload.List, err = s.sendAll(ctx, content)
	done()
	if err != nil {
		return fmt.Errorf("upload %s: %w", path, err)
	}
	if s.sent > 0 {
		u.SayErr("uploaded %s: sent %s of %s\n", table.Clean(path), table.Size(s.sent), table.Size(s.total))
	}
	d.Upload = upload
	return nil
}

// openSource opens a file, or the tar file of a folder. All folders have one name, so that another checkout causes no
// rollout.
func openSource(ctx context.Context, path string) (content io.ReadCloser, name string, err error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		file, err := os.Open(path)
		return file, filepath.Base(path), err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, "", err
	}
	folder := pack.Folder{
		Path: path, MaxBytes: math.MaxInt64, // the leader has the limit
		Check: func(name string, _ fs.FileInfo) error {
			if filepath.Base(name) == "instard.lock" {
				return errors.New("instard's data directory cannot be deployed")
			}
			return nil
		},
		Explain: func(path string, err error) error { return fmt.Errorf("%s: %w", path, err) },
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(errors.Join(folder.Write(ctx, root, w), root.Close())) }()
	return r, "folder", nil
}

// sender sends the pieces that the leader lacks, and counts their bytes.
type sender struct {
	api         *client.Client
	service     string
	sent, total int64
}

// sendAll returns the digest of the list of pieces.
func (s *sender) sendAll(ctx context.Context, content io.Reader) (core.Digest, error) {
	pieces := chunker.NewWithBoundaries(content, polynomial, chunker.MinSize, core.MaxPieceBytes/2)
	list := []byte("\n") // a request needs a body, also for an empty file
	for {
		piece, err := pieces.Next(nil)
		if errors.Is(err, io.EOF) {
			return s.send(ctx, list)
		}
		if err != nil {
			return "", err
		}
		digest, err := s.send(ctx, piece.Data)
		if err != nil {
			return "", err
		}
		list = fmt.Appendln(list, digest)
	}
}

func (s *sender) send(ctx context.Context, data []byte) (core.Digest, error) {
	digest := core.DigestBytes(data)
	s.total += int64(len(data))
	missing, err := s.api.MissingPieces(ctx, s.service, []core.Digest{digest})
	if err != nil || len(missing) == 0 {
		return digest, err
	}
	s.sent += int64(len(data))
	return digest, s.api.UploadPiece(ctx, s.service, digest, data)
}
