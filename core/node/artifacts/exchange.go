// Package artifacts copies artifacts between drivers, snapshots and nodes. So it is sufficient that one node has an
// artifact, even if its source is lost, and nodes need no common disk.
package artifacts

import (
	"cmp"
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/uploads"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// maxExports is the maximum number of concurrent transfers to other nodes.
const maxExports = 4

// Config configures an Exchange.
type Config struct {
	Node    string
	DataDir string // of the node; its files cannot become artifacts
	State   *state.State
	Host    *driverhost.Host
	Mesh    *mesh.Mesh // nil: no other nodes
	Uploads *uploads.Store
	Logger  hclog.Logger

	// Current waits until State has everything that the cluster has committed.
	Current func(context.Context) error
	// CheckVolumes refuses sources of volumes that this node does not allow for a service.
	CheckVolumes func(service string, volumes []core.VolumeSpec) error
	Volumes      volumes.Config // for FindData
	// ReadBackup calls use with the export of an image, if a backup has one.
	ReadBackup func(ctx context.Context, image core.Digest, use func(io.Reader) error) (found bool, err error)
}

// Exchange transfers the artifacts of one node.
type Exchange struct {
	Config
	log     hclog.Logger
	exports chan struct{} // slots
	wake    chan struct{} // receives a value when there is something to import

	mu   sync.Mutex
	kept map[artifactKey]string // files of a restored snapshot that the drivers have not imported yet

	retention retention

	unpackFailures map[artifactKey]error // of the last attempt to unpack each archive of volumes
}

// New finds the remaining files of a restored snapshot. From then on the Exchange also answers other members. Call its
// Run once.
func New(config Config) (*Exchange, error) {
	x := &Exchange{
		Config: config, log: config.Logger.Named("artifacts"), exports: make(chan struct{}, maxExports),
		wake: make(chan struct{}, 1), retention: retention{pinned: map[string]time.Time{}},
	}
	if err := x.Load(); err != nil {
		return nil, err
	}
	if x.Mesh != nil {
		x.serveOthers()
	}
	return x, nil
}

// artifactKey identifies an artifact.
type artifactKey struct {
	driver string
	digest core.Digest
}

var digestRE = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// check returns an error for an invalid name of an artifact. Names come from files and from other nodes.
func (k artifactKey) check() error {
	if err := core.CheckName("driver", k.driver); err != nil {
		return err
	}
	if !digestRE.MatchString(string(k.digest)) {
		return core.Errorf(core.CodeInvalid, "%q is not the digest of an artifact", k.digest)
	}
	return nil
}

// targets returns the names of this node's targets of a compute driver.
func (x *Exchange) targets(driver string) []string {
	var names []string
	for _, t := range x.Host.Targets() {
		if t.Kind == core.DriverCompute && t.Driver == driver {
			names = append(names, t.Name)
		}
	}
	return names
}

func (x *Exchange) keeper(driver, target string) (sdk.ArtifactKeeper, error) {
	client, err := x.Host.Compute(driver, target)
	if err != nil {
		return nil, err
	}
	return keeperOf(client, driver)
}

func keeperOf(client sdk.Compute, driver string) (sdk.ArtifactKeeper, error) {
	if keeper, ok := client.(sdk.ArtifactKeeper); ok {
		return keeper, nil
	}
	return nil, sdk.Unsupported("driver %s cannot export and import artifacts", driver)
}

// Needed implements snapshot.Artifacts.
func (x *Exchange) Needed(parts core.SnapshotParts) []core.SnapshotArtifact {
	var needed []core.SnapshotArtifact
	view := x.State.View()
	if parts.Volumes {
		needed = neededVolumes(view)
	}
	if parts.Artifacts {
		for driver, list := range state.RollbackArtifacts(view) {
			for digest := range list {
				needed = append(needed, core.SnapshotArtifact{Driver: driver, Digest: digest})
			}
		}
		for digest := range referred(view) {
			needed = append(needed, core.SnapshotArtifact{Driver: documents, Digest: digest})
		}
	}
	slices.SortFunc(needed, func(x, y core.SnapshotArtifact) int {
		return cmp.Or(strings.Compare(x.Driver, y.Driver), strings.Compare(string(x.Digest), string(y.Digest)))
	})
	return needed
}

// Export writes an artifact. It comes from this node's driver, which fetches it first if necessary, or from another
// node.
func (x *Exchange) Export(ctx context.Context, driver string, digest core.Digest, w io.Writer) error {
	key, out := artifactKey{driver, digest}, &counted{w: w}

	// This node may have no room for a disk, so it passes on that of another one.
	if x.hasGuests(driver) {
		err := x.export(ctx, key, out)
		if out.n == 0 {
			err = x.passOn(ctx, key, out)
		}
		if out.n > 0 {
			return driverhost.Error(err)
		}
	}
	return x.nameVolumes(key, x.exportFromAnyNode(ctx, driver, digest, w))
}

// exportFromAnyNode leaves a copy on this node, if that has the driver.
func (x *Exchange) exportFromAnyNode(ctx context.Context, driver string, digest core.Digest, w io.Writer) error {
	key := artifactKey{driver, digest}
	out := &counted{w: w}
	err := x.export(ctx, key, out)
	if out.n > 0 || !elsewhere(err) {
		return driverhost.Error(err)
	}
	for _, target := range x.targets(driver) {
		client, openErr := x.Drivers().Compute(driver, target)
		if openErr != nil {
			continue
		}
		// Another node's copy of an image spares the registry, and the engine need not unpack it. It is also the only way
		// if the engine has the image and the registry is gone.
		isImage := x.hasImages(driver) || x.hasGuests(driver)
		if isImage && x.supplyTarget(ctx, target, key) == nil {
			return driverhost.Error(x.export(ctx, key, out))
		}
		artifact := state.RollbackArtifacts(x.State.View())[driver][digest]
		if err = client.Fetch(ctx, driverhost.Artifact(artifact), nil); err != nil {
			continue
		}

		// A driver may be able to run an artifact that it has unpacked, and yet lack the original.
		err = x.export(ctx, key, out)
		isLacking := out.n == 0 && elsewhere(err)
		if isLacking && !isImage && x.supplyTarget(ctx, target, key) == nil {
			err = x.export(ctx, key, out)
		}
		return driverhost.Error(err)
	}
	if len(x.targets(driver)) > 0 {
		return driverhost.Error(err)
	}
	return driverhost.Error(x.passOn(ctx, key, out))
}

// passOn writes the artifact of another node, and keeps no copy.
func (x *Exchange) passOn(ctx context.Context, key artifactKey, out *counted) error {
	return x.fromOthers(ctx, key, func(r io.Reader) error {
		if out.n > 0 {
			return sdk.Unavailable(0, "the transfer from another node was interrupted")
		}
		_, err := io.Copy(out, r)
		return err
	})
}

// export writes an artifact of this node. If the node does not have it, export writes nothing and returns NotFound.
func (x *Exchange) export(ctx context.Context, key artifactKey, w *counted) error {
	if file, err := x.openKept(key); err == nil {
		defer func() { _ = file.Close() }() // only read
		_, err := io.Copy(w, file)
		return err
	}
	if key.driver == core.VolumesDriver {
		return x.exportVolumes(ctx, key, w)
	}
	err := sdk.NotFound("this node has no driver %s", key.driver)
	for _, target := range x.targets(key.driver) {
		var keeper sdk.ArtifactKeeper
		keeper, err = x.keeper(key.driver, target)
		if err == nil {
			err = keeper.ExportArtifact(ctx, string(key.digest), w)
		}
		if err == nil || w.n > 0 {
			return err
		}
	}
	return err
}

// counted counts the written bytes.
type counted struct {
	w io.Writer
	n int64
}

// Write implements io.Writer.
func (c *counted) Write(data []byte) (int, error) {
	n, err := c.w.Write(data)
	c.n += int64(n)
	return n, err
}

// hasImages reports whether the artifacts of a driver are images of a container engine.
func (x *Exchange) hasImages(driver string) bool {
	return state.ComputeCan(x.State.View(), driver, core.CapContainers)
}

// hasGuests reports whether the artifacts of a driver are images of virtual machines.
func (x *Exchange) hasGuests(driver string) bool {
	return state.ComputeCan(x.State.View(), driver, core.CapGuests)
}
