package artifacts

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const (
	uploadPath  = "/rpc/v1/pin-upload" // an uploadRequest, followed by the file
	uploadLimit = time.Hour            // timeout for passing an upload to another node
)

// uploadRequest asks a node to pin an upload for a leader that lacks the driver.
type uploadRequest struct {
	Compute core.Compute `json:"compute"`
	Upload  core.Upload  `json:"upload"`
}

type pinnedUpload struct {
	Digest     core.Digest      `json:"digest"`
	Signatures []core.Signature `json:"signatures,omitempty"`
}

// PinUpload implements deploy.Uploads.
func (x *Exchange) PinUpload(ctx context.Context, d *core.Declared) (core.Digest, []core.Signature, error) {
	var pinned pinnedUpload
	compute := d.Spec.Compute
	err := x.Uploads.Join(ctx, d.Name, d.Upload, func(path string) (err error) {
		if driver, lacks := x.Host.Compute(compute.Driver, compute.Target); lacks == nil {
			pinned, err = x.pinFile(ctx, driver, path)
			x.notePinned(compute.Driver, pinned.Digest)
			return err
		}

		pinned, err = delegate(ctx, x, compute, func(node string) (pinnedUpload, error) {
			return x.pinUploadAt(ctx, node, uploadRequest{compute, *d.Upload}, path)
		})
		return err
	})
	return pinned.Digest, pinned.Signatures, err
}

// pinFile gives an upload to a driver. The driver gets no source rule, because the caller has sent the file itself. It
// gets no checksum, because with one it may take another service's artifact from its store.
func (x *Exchange) pinFile(ctx context.Context, driver sdk.Compute, path string) (pinnedUpload, error) {
	pinned, err := driver.Resolve(ctx, sdk.Artifact{Source: path})
	if err != nil {
		return pinnedUpload{}, x.explainUpload(driverhost.Error(err), path)
	}

	signatures, err := findSignatures(ctx, driver, driverhost.CoreArtifact(pinned))
	if sdk.CodeOf(err) == sdk.CodeUnsupported {
		err = nil // the upload counts as unsigned
	}
	return pinnedUpload{core.Digest(pinned.Digest), signatures}, x.explainUpload(driverhost.Error(err), path)
}

func (x *Exchange) pinUploadAt(
	ctx context.Context, node string, asked uploadRequest, path string,
) (pinned pinnedUpload, err error) {
	file, err := os.Open(path)
	if err != nil {
		return pinned, err
	}
	defer func() { _ = file.Close() }() // only read

	ctx, cancel := context.WithTimeout(ctx, uploadLimit)
	defer cancel()
	if err := x.askWithFile(ctx, node, uploadPath, asked, file, &pinned); err != nil {
		return pinnedUpload{}, err
	}
	pinned.Signatures = x.believable(node, pinned.Signatures)
	return pinned, artifactKey{asked.Compute.Driver, pinned.Digest}.check()
}

func (x *Exchange) pinUploadFor(w http.ResponseWriter, r *http.Request) {
	var asked uploadRequest
	decoder := json.NewDecoder(io.LimitReader(r.Body, maxAnswer))
	if err := decoder.Decode(&asked); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	driver, err := x.Host.Compute(asked.Compute.Driver, asked.Compute.Target)
	if err != nil {
		http.Error(w, err.Error(), statusMissing)
		return
	}

	var pinned pinnedUpload
	err = x.Uploads.Receive(&asked.Upload, io.MultiReader(decoder.Buffered(), r.Body), func(path string) (err error) {
		pinned, err = x.pinFile(r.Context(), driver, path)
		x.notePinned(asked.Compute.Driver, pinned.Digest)
		return err
	})
	reply(w, pinned, err)
}

// explainUpload removes the temporary path of an upload from a driver's error.
func (x *Exchange) explainUpload(err error, path string) error {
	cause, ok := core.AsError(err)
	if !ok {
		return err
	}

	// The driver suggests to allow the directory of this one file.
	message, all := cause.Error(), setting.Value([]string{core.UploadRoot, x.Uploads.Dir()})
	message = strings.ReplaceAll(message, setting.Value([]string{filepath.Dir(path)}), all)

	explained := core.Errorf(cause.Code, "%s", strings.ReplaceAll(message, path, "the upload"))
	if strings.Contains(explained.Message, "artifact_sources") {
		return explained.WithHint("to allow uploads, add %q and %q to that list on all nodes",
			core.UploadRoot, x.Uploads.Dir())
	}
	return explained
}
