package docker

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/client"
	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
)

// loadTimeout limits a load. An engine reports nothing while it unpacks the layers.
const loadTimeout = 30 * time.Minute

// load gives the copy of an image to the engine, with the hold as its only name. NotFound: there is no intact copy.
func (t *target) load(ctx context.Context, d string) error {
	if !t.copies.Has(digest.Digest(d)) {
		return sdk.NotFound("this node has no copy of image %s", d)
	}
	tag := t.holdName(d)
	if err := t.noteImage(d, tag); err != nil { // so Prune removes it like a pulled image
		return err
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := t.copies.WriteLoad(digest.Digest(d), tag, w)
		w.CloseWithError(err)
		written <- err
	}()
	err := t.engine.call(ctx, loadTimeout, "load image "+d, func(ctx context.Context, api *client.Client) error {
		answer, err := api.ImageLoad(ctx, r, client.ImageLoadWithQuiet(true))
		if err != nil {
			return err
		}
		defer func() { _ = answer.Close() }() // only read
		return loadFailure(d, answer)
	})
	_ = r.Close() // ends the writer
	if damage := <-written; sdk.CodeOf(damage) == sdk.CodeNotFound {
		err = damage
	}
	if err == nil {
		return t.noteImage(d, tag) // Prune may have removed the note in between
	}
	// The containerd store sets the tag even if it cannot unpack the image.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	if _, err := t.removeName(ctx, tag, t.digestFile(imagesDir, d)); err != nil {
		t.logger.Warn("cannot remove the tag of an image that was not loaded", "tag", tag, "error", err)
	}
	return err
}

// loadFailure reads the answer to a load, which has the status 200 also after a failure.
func loadFailure(d string, answer io.Reader) error {
	for messages := json.NewDecoder(answer); ; {
		var m jsonstream.Message
		switch err := messages.Decode(&m); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case m.Error != nil:
			return sdk.Unavailable(retryAfter, "load image %s: %s", d, m.Error.Message)
		case strings.HasPrefix(m.Stream, "Error"):
			return sdk.Unavailable(retryAfter, "load image %s: %s", d, strings.TrimSpace(m.Stream))
		}
	}
}
