package docker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A hold is a tag of this target on a pinned image. Without it the containerd store deletes the image when a build or a
// pull takes its last name. Each hold has an empty file in the directory holds, whose modification time is when the
// image was last needed.

// holdPrefix begins the name of every hold. No registry can have this domain.
const holdPrefix = "instar.invalid/pinned-"

// holdName returns the tag that holds a pinned image. Each target has its own, because several may share an engine.
func (t *target) holdName(d string) string {
	return holdPrefix + sumOf([]byte(t.nodeName() + "\x00" + t.dir))[:12] + ":" + hexOf(d)
}

func hexOf(d string) string { return strings.TrimPrefix(d, "sha256:") }

// digestFile returns the file of a digest in one of the target's directories.
func (t *target) digestFile(dir, d string) string { return filepath.Join(t.dir, dir, hexOf(d)) }

// digestsIn returns the digests that have a file in one of the target's directories.
func (t *target) digestsIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(t.dir, dir))
	var digests []string
	for _, e := range entries {
		if d := "sha256:" + e.Name(); digestRE.MatchString(d) {
			digests = append(digests, d)
		}
	}
	return digests, err
}

// touch creates the empty file of a digest, or sets its modification time.
func (t *target) touch(dir, d string) error {
	file, now := t.digestFile(dir, d), time.Now()
	err := os.Chtimes(file, now, now)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(file, nil, 0o600)
	}
	return durable.Explain(err, t.dir)
}

// hold tags the image with a pinned digest. name is any name or id that the engine has for it.
func (t *target) hold(ctx context.Context, d, name string) error {
	unlock, err := t.holding.Lock(ctx, d)
	if err != nil {
		return err
	}
	defer unlock()
	if err := t.touch(holdsDir, d); err != nil { // first, so that Prune finds the tag after a crash
		return err
	}
	tag := t.holdName(d)
	if _, err := t.image(ctx, tag); sdk.CodeOf(err) != sdk.CodeNotFound {
		return err
	}
	return t.engine.call(ctx, changeTimeout, "tag image "+name+" as "+tag,
		func(ctx context.Context, api *client.Client) error {
			_, err := api.ImageTag(ctx, client.ImageTagOptions{Source: name, Target: tag})
			return err
		})
}

// holdIfPresent holds a pinned image if the engine has it.
func (t *target) holdIfPresent(ctx context.Context, d string) error {
	id, err := t.idOf(ctx, d)
	if err == nil {
		err = t.hold(ctx, d, id)
	}
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil
	}
	return err
}

// holdImageOf holds the image of a container that an earlier version of the driver has created.
func (t *target) holdImageOf(ctx context.Context, c found) {
	d := c.Config.Image[strings.LastIndexByte(c.Config.Image, '@')+1:]
	if !digestRE.MatchString(d) {
		d = "sha256:" + hexOf(c.Image) // Podman replaces an id by a name
	}
	if _, err := os.Stat(t.digestFile(holdsDir, d)); err == nil {
		return
	}
	isHold := func(tag string) bool { return strings.HasPrefix(tag, t.holdName("")) }
	if img, err := t.image(ctx, d); err == nil && slices.ContainsFunc(img.RepoTags, isHold) {
		return // it was loaded from a copy, so its id is not the pinned digest
	}
	if err := t.holdIfPresent(ctx, d); err != nil {
		t.logger.Warn("cannot tag the image of an instance; a new build with its name may delete it",
			"image", d, "error", err)
	}
}
