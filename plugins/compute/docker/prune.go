package docker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// heldFor is how long an image that the driver has not pulled keeps its hold after it was last needed. It may be the
// only copy, and an apply or a rollback to an older revision may still ask for it.
const heldFor = 7 * 24 * time.Hour

// noted is the record of a pulled image. The driver writes it to the directory images before the pull.
type noted struct {
	Name string `json:"name"` // with the digest
}

func (t *target) noteImage(d, name string) error {
	return durable.Explain(durable.WriteJSON(t.digestFile(imagesDir, d), noted{Name: name}), t.dir)
}

// hasPulled reports whether this driver has pulled an image.
func (t *target) hasPulled(d string) bool {
	_, err := os.Stat(t.digestFile(imagesDir, d))
	return err == nil
}

// Prune implements shell.Target. It holds the images in keep, and removes the driver's own names and copies of
// the others.
func (t *target) Prune(ctx context.Context, keep []string) (int64, error) {
	if err := statedir.PruneDestroyed(t.dir); err != nil {
		return 0, err
	}
	freed, err := t.pruneCopies(ctx, keep) // first, because keep gets old while the engine is slow
	failed := []error{err}
	if err := t.sweep(ctx); err != nil {
		return freed, err
	}
	// No container may be created at the same time, because its image would look unused.
	t.images.Lock()
	defer t.images.Unlock()
	for _, d := range keep {
		if digestRE.MatchString(d) {
			failed = append(failed, t.holdIfPresent(ctx, d))
		}
	}
	pulled, err := t.digestsIn(imagesDir)
	held, heldErr := t.digestsIn(holdsDir)
	failed = append(failed, err, heldErr)
	for _, d := range slices.Compact(sorted(slices.Concat(pulled, held))) {
		if !slices.Contains(keep, d) {
			size, err := t.releaseImage(ctx, d)
			freed, failed = freed+size, append(failed, err)
		}
	}
	return freed, errors.Join(append(failed, t.forgetPublished(ctx))...)
}

// releaseImage removes the driver's names of an image, and returns the freed bytes. The engine deletes the image with
// its last name, but refuses that while a container uses it. Then the next Prune retries.
func (t *target) releaseImage(ctx context.Context, d string) (int64, error) {
	unlock, err := t.holding.Lock(ctx, d)
	if err != nil {
		return 0, err
	}
	defer unlock()
	pulled := t.hasPulled(d)
	if info, err := os.Stat(t.digestFile(holdsDir, d)); err == nil && !pulled && time.Since(info.ModTime()) < heldFor {
		return 0, nil
	}
	size, err := t.imageBytes(ctx, d)
	if err != nil {
		return 0, err
	}
	deleted, err := t.removeName(ctx, t.holdName(d), t.digestFile(holdsDir, d))
	if err == nil && pulled {
		var last bool
		last, err = t.removePulled(ctx, d)
		deleted = deleted || last
	}
	if !deleted {
		size = 0
	}
	if sdk.CodeOf(err) == sdk.CodeConflict {
		return size, nil
	}
	return size, err
}

// removePulled removes the name by which the driver has pulled an image, unless the image has a tag. With a digest, the
// containerd store removes all tags of the repository, and the classic store would make a tagged image look like one
// that was built here.
func (t *target) removePulled(ctx context.Context, d string) (deleted bool, err error) {
	var n noted
	if err := durable.ReadJSON(t.digestFile(imagesDir, d), &n); err != nil {
		return false, err
	}
	img, err := t.image(ctx, n.Name)
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		return false, err
	}
	if slices.ContainsFunc(img.RepoTags, func(name string) bool { return !isDigestName(name) }) {
		return false, nil
	}
	return t.removeName(ctx, n.Name, t.digestFile(imagesDir, d))
}

// removeName removes a name of an image and then the file that records it. It reports whether the engine has deleted
// the image.
func (t *target) removeName(ctx context.Context, name, file string) (deleted bool, err error) {
	err = t.engine.call(ctx, changeTimeout, "remove image "+name, func(ctx context.Context, api *client.Client) error {
		removed, err := api.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: true})
		deleted = slices.ContainsFunc(removed.Items, func(r image.DeleteResponse) bool { return r.Deleted != "" })
		return err
	})
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		return false, err
	}
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return deleted, err
	}
	return deleted, nil
}

// imageBytes returns the disk space of an image, without the layers that it shares. Docker before version 23 does not
// report those, so they count.
//
// The engine's total would not do: others pull and build images at the same time, and older engines read all volumes to
// compute it.
func (t *target) imageBytes(ctx context.Context, d string) (int64, error) {
	var size int64
	err := t.engine.call(ctx, changeTimeout, "measure image "+d, func(ctx context.Context, api *client.Client) error {
		list, err := api.ImageList(ctx, client.ImageListOptions{SharedSize: true})
		for _, img := range list.Items {
			if hasDigest(img, d) || slices.Contains(img.RepoTags, t.holdName(d)) {
				size = img.Size - max(img.SharedSize, 0)
			}
		}
		return err
	})
	return size, err
}

// hasDigest reports whether a digest is the id of an image, or its digest in a registry.
func hasDigest(img image.Summary, d string) bool {
	return img.ID == d ||
		slices.ContainsFunc(img.RepoDigests, func(name string) bool { return strings.HasSuffix(name, "@"+d) })
}
