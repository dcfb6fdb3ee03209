package artifacts

import (
	"context"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
)

// PinUpload implements deploy.Uploads. The driver gets no source rule, because the caller has sent the file itself. It
// gets no checksum, because with one it may take another service's artifact from its store.
func (x *Exchange) PinUpload(
	ctx context.Context, d *core.Declared,
) (digest core.Digest, signatures []core.Signature, err error) {
	driver, err := x.Host.Compute(d.Spec.Compute.Driver, d.Spec.Compute.Target)
	if err != nil {
		return "", nil, err
	}
	err = x.Uploads.Join(ctx, d.Name, d.Upload, func(path string) error {
		pinned, err := driver.Resolve(ctx, sdk.Artifact{Source: path})
		if err == nil {
			digest = core.Digest(pinned.Digest)
			signatures, err = findSignatures(ctx, driver, driverhost.CoreArtifact(pinned))
		}
		return x.explainUpload(driverhost.Error(err), path)
	})
	return digest, signatures, err
}

// explainUpload removes the temporary path of an upload from a driver's error.
func (x *Exchange) explainUpload(err error, path string) error {
	cause, ok := core.AsError(err)
	if !ok {
		return err
	}
	explained := core.Errorf(cause.Code, "%s", strings.ReplaceAll(cause.Error(), path, "the upload"))
	if strings.Contains(explained.Message, "artifact_sources") {
		return explained.WithHint("to allow uploads, add %q and %q to that list on all nodes",
			core.UploadRoot, x.Uploads.Dir())
	}
	return explained
}
