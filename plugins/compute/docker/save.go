package docker

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// ReadContent writes an image in the format of `docker save`.
func (t *target) ReadContent(ctx context.Context, digest string, w io.Writer) error {
	id, err := t.idOf(ctx, digest)
	if err != nil {
		return err
	}
	api, err := t.engine.client()
	if err != nil {
		return err
	}
	what := "save image " + digest
	saving, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(stalled, func() { cancel(errors.New("the engine has stopped sending the image")) })
	defer watchdog.Stop()
	image, err := api.ImageSave(saving, []string{id})
	if err != nil {
		return t.engine.explain(ctx, what, err)
	}
	defer func() { _ = image.Close() }() // read to its end, or given up
	passed := io.TeeReader(&watchdogReader{image, watchdog}, w)
	missing, err := missingParts(passed)
	if err == nil {
		_, err = io.Copy(io.Discard, passed) // the padding
	}
	if err != nil {
		if saving.Err() != nil && ctx.Err() == nil {
			err = context.Cause(saving)
		}
		return sdk.Unavailable(retryAfter, "%s: %w", what, err)
	}
	if len(missing) > 0 {
		return sdk.Unavailable(time.Hour,
			"%s: the engine has left out %s. Its containerd store does not download layers that it has already "+
				"unpacked for another image: attach a bill of materials to the image in its registry", what,
			strings.Join(missing, ", "))
	}
	return nil
}

// archiveManifest lists the files of each image in the output of `docker save`.
const archiveManifest = "manifest.json"

// missingParts reads the output of `docker save`, and returns the files of the image that it does not have. The engine
// reports no error for them, and a scan would miss their packages.
func missingParts(r io.Reader) ([]string, error) {
	var images []struct {
		Config string
		Layers []string
	}
	has := map[string]bool{}
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		name := path.Clean(h.Name)
		has[name] = true
		if name == archiveManifest {
			if err := json.NewDecoder(archive).Decode(&images); err != nil {
				return nil, err
			}
		}
	}
	if len(images) == 0 {
		return []string{"the layers"}, nil
	}
	var parts []string
	for _, img := range images {
		parts = slices.Concat(parts, []string{img.Config}, img.Layers)
	}
	return slices.DeleteFunc(parts, func(name string) bool { return has[path.Clean(name)] }), nil
}

// watchdogReader resets a timer with every read.
type watchdogReader struct {
	r     io.Reader
	timer *time.Timer
}

// Read implements io.Reader.
func (l *watchdogReader) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.timer.Reset(stalled)
	return n, err
}

// idOf returns the engine's id of an image by its id or by its digest in a registry.
func (t *target) idOf(ctx context.Context, digest string) (string, error) {
	if !digestRE.MatchString(digest) {
		return "", sdk.InvalidConfig("artifact.digest", "%q is not pinned: Resolve does that", digest)
	}
	img, err := t.imageByDigest(ctx, digest)
	if err == nil || sdk.CodeOf(err) != sdk.CodeNotFound {
		return img.ID, err
	}
	id := ""
	err = t.engine.call(ctx, readTimeout, "look for image "+digest, func(ctx context.Context, api *client.Client) error {
		list, err := api.ImageList(ctx, client.ImageListOptions{})
		for i := range list.Items {
			if hasDigest(list.Items[i], digest) {
				id = list.Items[i].ID
			}
		}
		return err
	})
	if err == nil && id == "" {
		err = sdk.NotFound("the engine has no image %s", digest)
	}
	return id, err
}
