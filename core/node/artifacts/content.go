package artifacts

import (
	"context"
	"fmt"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
)

// Content writes the content of an artifact for the scanner. This node's driver provides it, and fetches the artifact
// first if necessary.
func (x *Exchange) Content(ctx context.Context, driver string, artifact core.Artifact, w io.Writer) error {
	result := sdk.NotFound("this node has no driver %s", driver)
	for _, target := range x.targets(driver) {
		client, err := x.Host.Compute(driver, target)
		if err != nil {
			result = err
			continue
		}
		reader, ok := client.(sdk.ContentReader)
		if !ok {
			result = sdk.Unsupported("driver %s cannot list the content of artifacts", driver)
			continue
		}
		out := &counted{w: w}
		err = reader.ReadContent(ctx, string(artifact.Digest), out)
		if out.n == 0 && sdk.CodeOf(err) == sdk.CodeNotFound {
			fetching := &fetcher{client, x, driver}
			if err = fetching.Fetch(ctx, driverhost.Artifact(artifact), nil); err == nil {
				err = reader.ReadContent(ctx, string(artifact.Digest), out)
			}
		}
		if err == nil || out.n > 0 {
			return driverhost.Error(err)
		}
		result = err
	}
	return driverhost.Error(result)
}

// maxEvidence is the maximum size of the attached SBOMs of an artifact, in bytes.
const maxEvidence = 64 << 20

// AttachedSBOMs returns the SBOMs that are attached to an artifact at its source; none if the driver does
// not support that.
func (x *Exchange) AttachedSBOMs(ctx context.Context, driver string, artifact core.Artifact) ([]sdk.Evidence, error) {
	for _, target := range x.targets(driver) {
		client, err := x.Host.Compute(driver, target)
		if err != nil {
			continue
		}
		finder, ok := client.(sdk.EvidenceFinder)
		if !ok {
			return nil, nil
		}
		var sboms []sdk.Evidence
		size := 0
		err = finder.FindEvidence(ctx, driverhost.Artifact(artifact), []sdk.EvidenceKind{sdk.EvidenceBill},
			func(e sdk.Evidence) error {
				size += len(e.Data)
				if size > maxEvidence {
					return fmt.Errorf("over %d MiB of bills of materials are attached to %s", maxEvidence>>20, artifact.Source)
				}
				sboms = append(sboms, e)
				return nil
			})
		if sdk.CodeOf(err) == sdk.CodeUnsupported {
			return nil, nil
		}
		return sboms, driverhost.Error(err)
	}
	return nil, nil
}
