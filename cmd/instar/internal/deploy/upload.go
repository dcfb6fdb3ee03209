package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func uploadFlag() cli.Flag {
	return &cli.BoolFlag{Name: "upload", Usage: "send this machine's files and images, even if the nodes have their own"}
}

// maxUploads is how often one request uploads the same source. Each new leader needs it again.
const maxUploads = 3

// uploader uploads the sources of one command.
type uploader struct {
	*ui.UI
	api    *client.Client
	images map[string]string // the ids of the uploaded images, by service

	origins map[string]string // of the built images, by service
	unbuilt map[string]error  // why the image of a service was not built
}

func (u commands) newUploader(api *client.Client) *uploader {
	return &uploader{
		UI: u.UI, api: api, images: map[string]string{}, origins: map[string]string{}, unbuilt: map[string]error{},
	}
}

// uploadAll uploads every source of a set that this machine has.
func (u *uploader) uploadAll(ctx context.Context, set *core.Set) error {
	for i := range set.Services {
		d := &set.Services[i]
		if d.Upload != nil || d.Spec.Artifact.IsUploaded() {
			continue
		}
		source, err := u.findSource(ctx, &d.Spec)
		if err != nil {
			u.SayErr("%s is not uploaded: %s\n", table.Clean(d.Spec.Artifact.Source), table.Clean(err.Error()))
		}
		if source == nil {
			continue
		}
		if err := u.upload(ctx, d, source); err != nil {
			return err
		}
	}
	return nil
}

// request makes a request with a set. If the leader lacks a source that this machine has, it uploads that, and
// repeats the request. After the plan was shown, it only repeats uploads, and only with the same content.
func (u *uploader) request(ctx context.Context, set *core.Set, isPlanned bool, send func() error) error {
	for uploads := map[string]int{}; ; {
		stop := u.ExplainDelay(set)
		err := send()
		stop()
		cause, ok := core.AsError(err)
		at := slices.IndexFunc(set.Services, func(d core.Declared) bool {
			return ok && cause.Object == core.ArtifactObject(d.Name) && (d.Upload != nil || !isPlanned)
		})
		if at < 0 {
			return err
		}
		d := &set.Services[at]
		source, lack := u.findSource(ctx, &d.Spec)
		if id := u.images[d.Name]; id != "" { // its name may belong to another image by now
			source, lack = imageSource(d.Spec.Artifact.Source, id), nil
		}
		if source == nil || cause.Code != core.CodeNotFound || uploads[d.Name] == maxUploads {
			if why := u.unbuilt[d.Name]; why != nil && source == nil {
				return ui.Failed("%s is not built, because %v; and neither this machine nor the nodes can find its image %s",
					d.Name, why, d.Spec.Artifact.Source).WithHint("apply on a machine that can build it; the nodes say: %v", cause)
			}
			return hintUpload(cause, d, source, lack)
		}
		uploads[d.Name]++
		if err := u.upload(ctx, d, source); err != nil {
			return err
		}
	}
}

// hintUpload adds to the error about an artifact why it was not uploaded. source and lack are from findSource.
func hintUpload(cause *core.Error, d *core.Declared, source *localSource, lack error) error {
	switch {
	case cause.Hint != "" || d.Upload != nil:
	case source != nil && cause.Code == core.CodeUnavailable:
		return cause.WithHint("this machine has %s; to send it, add -upload", d.Spec.Artifact.Source)
	case lack != nil && cause.Code == core.CodeNotFound && !errors.Is(lack, fs.ErrNotExist):
		return cause.WithHint("this machine cannot upload it: %v", lack)
	}
	return cause
}

// upload sends the source of a service, and sets its Upload.
func (u *uploader) upload(ctx context.Context, d *core.Declared, source *localSource) error {
	shown := table.Clean(d.Spec.Artifact.Source)
	source, err := u.keepingID(ctx, d, source)
	if err != nil {
		return fmt.Errorf("upload %s: %w", shown, err)
	}
	upload, err := source.newUpload()
	if err != nil {
		return ui.Failed("upload %s: %v", shown, err)
	}

	warning, err := source.privateWarning(ctx)
	if err != nil {
		return fmt.Errorf("upload %s: %w", shown, err)
	}
	if warning != "" && d.Upload == nil {
		u.SayErr("warning: uploading %s: %s\n", shown, table.Clean(warning))
	}

	s := &sender{api: u.api, service: d.Name}
	done := u.Progress(func() string {
		read := table.Size(s.total.Load())
		if source.size > 0 {
			read += " of " + table.Size(source.size)
		}
		return fmt.Sprintf("uploading for %s: read %s, sent %s", d.Name, read, table.Size(s.sent.Load()))
	})
	upload.List, err = s.sendSource(ctx, source)
	done()
	if err != nil {
		return fmt.Errorf("upload %s: %w", shown, err)
	}
	if sent := s.sent.Load(); sent > 0 {
		u.SayErr("uploaded %s: sent %s of %s\n", shown, table.Size(sent), table.Size(s.total.Load()))
	}
	// An engine may save the same image with other bytes.
	if d.Upload != nil && d.Upload.List != upload.List && (source.image == "" || source.image != u.images[d.Name]) {
		return ui.Failed("%s has changed while the command ran", shown).WithHint("repeat the command")
	}
	d.Upload, u.images[d.Name] = upload, source.image
	return nil
}
