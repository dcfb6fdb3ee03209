package artifacts

import (
	"context"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
)

// exporter writes one copy of an artifact.
type exporter = func(ctx context.Context, w io.Writer) error

// Save implements snapshot.Artifacts. A driver notices that its copy is damaged only at the end of an export, when save
// has got the bytes already. So save starts anew with another copy, until one is whole.
func (x *Exchange) Save(ctx context.Context, a core.SnapshotArtifact, save func(exporter) error) error {
	own := func(ctx context.Context, w io.Writer) error { return x.Export(ctx, a.Driver, a.Digest, w) }
	if a.Driver == core.VolumesDriver { // a volume snapshot has no other copy
		return save(own)
	}

	// A driver that has found damage accepts the artifact again. So the second export fetches it.
	exports := []exporter{own, own}
	if x.Mesh != nil {
		for _, node := range x.others(a.Driver) {
			exports = append(exports, x.exporterOf(node, artifactKey{a.Driver, a.Digest}))
		}
	}
	return saveFirstWhole(ctx, exports, save)
}

func (x *Exchange) exporterOf(node string, key artifactKey) exporter {
	return func(ctx context.Context, w io.Writer) error {
		return driverhost.Error(x.fromNode(ctx, node, key, func(r io.Reader) error {
			_, err := io.Copy(w, r)
			return err
		}))
	}
}

// saveFirstWhole tries the other exports only if the first one breaks off after its start. Otherwise that one has asked
// the other nodes itself. If no export is whole, the error is that of the first, which names the damage.
func saveFirstWhole(ctx context.Context, exports []exporter, save func(exporter) error) error {
	var first error
	for _, export := range exports {
		try := attempt{export: export}
		err := save(try.run)
		switch {
		case err == nil, ctx.Err() != nil, !try.hasSourceFailed:
			return err
		case first != nil:
		case !try.hasBegun:
			return err
		default:
			first = err
		}
	}
	return first
}

// attempt tells a failure of the source of an export from one of its destination, such as a full disk.
type attempt struct {
	export exporter
	w      io.Writer

	hasBegun, hasWriteFailed, hasSourceFailed bool
}

func (a *attempt) run(ctx context.Context, w io.Writer) error {
	*a = attempt{export: a.export, w: w}
	err := a.export(ctx, a)
	a.hasSourceFailed = err != nil && !a.hasWriteFailed && ctx.Err() == nil
	return err
}

// Write implements io.Writer.
func (a *attempt) Write(data []byte) (int, error) {
	n, err := a.w.Write(data)
	a.hasBegun, a.hasWriteFailed = a.hasBegun || n > 0, err != nil
	return n, err
}
