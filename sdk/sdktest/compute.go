package sdktest

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

// ComputeFixture has a configured compute driver and the specification of an instance. Each fixture has a target of its
// own.
type ComputeFixture struct {
	Driver sdk.Compute
	// the request that Driver was configured with; Generation is at least 2, so that an older one exists
	Configure sdk.ConfigureRequest
	Artifact  sdk.Artifact    // not pinned; empty for a driver whose instances have none
	Config    json.RawMessage // of the workload schema: an instance that runs until it is stopped

	// The other fields are optional. A check that needs a missing one is skipped.

	Harness
	Exits json.RawMessage // an instance that exits at once, with a status other than 0
	Talks json.RawMessage // an instance that writes "out 1" to "out 5" to stdout and "err 1" to stderr, and keeps running
	Fails json.RawMessage // an instance that cannot start, because its program does not exist
	// Stubborn is an instance that ignores the request to stop, such as SIGTERM. It writes "stubborn" to stdout as soon
	// as it does. Without CapLogs and Written, it must ignore the request from its start.
	Stubborn json.RawMessage
	// Shows is an instance that writes the value of its environment variable CONFORMANCE to stdout, then the mounted
	// file conformance/data.txt if it exists, and keeps running.
	Shows json.RawMessage
	// ShowsHosts is an instance that writes its /etc/hosts to stdout, and keeps running.
	ShowsHosts json.RawMessage
	// Shell is an instance that runs its environment variable CONFORMANCE as a script of /bin/sh, in the directory to
	// which the paths of mounts are relative. The scripts need no other programs than those of BusyBox.
	Shell json.RawMessage

	Ports []sdk.Port   // the ports that the instances listen on
	Gone  sdk.Artifact // an artifact whose source does not exist
	// Attested is an artifact to which a signature or a bill of materials is attached.
	Attested sdk.Artifact
	Mounts   bool                    // the driver can mount files
	Tweak    func(*sdk.InstanceSpec) // last changes to every spec

	// Reopen ends the driver's process and returns a new, configured driver with the same state directory. Unconfigured
	// does the same without Configure. Crash does the same while calls are running; those return an error.
	Reopen, Unconfigured, Crash func(T) sdk.Compute
	// Other returns a configured driver for another cluster on the same backend, with a state directory of its own.
	Other func(T) (sdk.Compute, sdk.ConfigureRequest)
	// Holds lists the instances of the fixture's cluster at the backend, without the driver: one entry for each.
	Holds func(T) []string
	// Written returns what a running instance has written to stdout, without the driver. It is for drivers without
	// CapLogs.
	Written func(T, sdk.Instance) string
	// Change changes a running instance without the driver, so that it differs from its specification.
	Change func(T, string)
}

// Compute runs the conformance suite of compute drivers. open returns a new fixture for each check.
func Compute[R interface {
	T
	Runner[R]
}](t R, open func(T) ComputeFixture) {
	t.Helper()
	run(t, ComputeChecks(open))
}

// ComputeChecks returns the checks of the suite, in order.
func ComputeChecks(open func(T) ComputeFixture) []Check {
	checks := commonChecks(sdk.KindCompute, func(t T) commonFixture {
		f := open(t)
		common := commonFixture{Harness: &f.Harness, driver: f.Driver, request: f.Configure}
		if f.Unconfigured != nil {
			common.unconfigured = func(t T) sdk.Driver { return f.Unconfigured(t) }
		}
		return common
	})
	for _, group := range [][]computeCheck{
		computeArtifacts, computeKeep, computeContent, computeEvidence, computeVersions, computeCreate, computeFailed,
		computeInterrupted, computeDestroy, computeRead,
		computeAdopt, computeStreams, computeLogs, computeValues, computeCommand, computeTerminal, computeLimits,
		computeHosts, computeProject, computeRemote, computeBackend, computeMachine, computeShared,
		computeSources, computeInside, computeSessions, computeResources, computeEngine, computeStops,
	} {
		for _, c := range group {
			checks = append(checks, Check{c.name, c.promise, func(t T) {
				r := &computeRun{T: t, ComputeFixture: open(t)}
				defer r.tidyUp()
				c.run(r)
			}})
		}
	}
	return checks
}

type computeCheck struct {
	name    string
	promise string
	run     func(*computeRun)
}

// computeRun is one running check.
type computeRun struct {
	T
	ComputeFixture
	pinned sdk.Artifact
	ending
}

// needs skips the check if the fixture lacks something.
func (c *computeRun) needs(there bool, what string) {
	c.Helper()
	if !there {
		c.Skipf("not run: the fixture has no %s", what)
	}
}

func (c *computeRun) needsCapability(capability sdk.Capability) {
	c.Helper()
	d, err := c.Driver.Describe(c.Context())
	if err != nil {
		c.Fatalf("Describe: %v", err)
	}
	if !slices.Contains(d.Capabilities, capability) {
		c.Skipf("not run: the driver does not declare capability %q", capability)
	}
}

// needsFeature skips the check if the target reports an attribute such as sdk.UnlimitedMemory.
func (c *computeRun) needsFeature(unsupported string) {
	c.Helper()
	if why := c.attributes(c, c.Driver)[unsupported]; why != "" {
		c.Skipf("not run: the target reports %s: %s", unsupported, why)
	}
}

// needsArtifact skips the check for a driver whose instances have no artifact.
func (c *computeRun) needsArtifact() {
	c.Helper()
	c.needs(c.Artifact.Source != "", "Artifact")
}

// pin resolves and fetches the artifact, once. Like the daemon, it calls neither if there is none.
func (c *computeRun) pin() sdk.Artifact {
	c.Helper()
	if c.pinned.Digest != "" || c.Artifact.Source == "" {
		return c.pinned
	}
	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	a, err := c.Driver.Resolve(ctx, c.Artifact)
	if err != nil {
		c.Fatalf("Resolve %q: %v", c.Artifact.Source, err)
	}
	if err := c.Driver.Fetch(ctx, a, nil); err != nil {
		c.Fatalf("Fetch %s: %v", a.Digest, err)
	}
	c.pinned = a
	return a
}

// spec returns the specification of a new instance. The instance is destroyed after the check, whether it was created
// or not.
func (c *computeRun) spec() sdk.InstanceSpec {
	c.Helper()
	return c.specOf(newID("conformance"))
}

func (c *computeRun) specOf(id string) sdk.InstanceSpec {
	c.Helper()
	spec := sdk.InstanceSpec{
		ID: id, Cluster: c.Configure.Cluster, Generation: c.Configure.Generation,
		Service: "conformance", Revision: 1, RevisionDigest: digest("revision 1"),
		Artifact: c.pin(), Config: c.Config, Ports: c.Ports, Grace: time.Second,
	}
	if c.Tweak != nil {
		c.Tweak(&spec)
	}
	c.atEnd(func() {
		ctx, cancel := context.WithTimeout(context.Background(), c.patience())
		defer cancel()
		if err := c.Driver.Destroy(ctx, spec.ID, 0); err != nil {
			c.Errorf("Destroy %s after the check: %v", spec.ID, err)
		}
	})
	return spec
}

// create creates an instance, and fails the check if that fails.
func (c *computeRun) create(spec sdk.InstanceSpec) sdk.Instance {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	i, err := c.Driver.Create(ctx, spec)
	if err != nil {
		c.Fatalf("Create %s: %v", spec.ID, err)
	}
	return i
}

func (c *computeRun) destroy(id string) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	if err := c.Driver.Destroy(ctx, id, time.Second); err != nil {
		c.Fatalf("Destroy %s: %v", id, err)
	}
}

// reopen replaces the driver's process; the state directory stays.
func (c *computeRun) reopen() {
	c.Helper()
	c.needs(c.Reopen != nil, "Reopen")
	c.Driver = c.Reopen(c)
}

// listed finds an instance in List; more than one of an id fails the check.
func (c *computeRun) listed(id string) (sdk.Instance, bool) {
	c.Helper()
	list, err := c.Driver.List(c.Context(), c.Configure.Cluster)
	if err != nil {
		c.Fatalf("List: %v", err)
	}
	var found []sdk.Instance
	for _, i := range list {
		if i.ID == id {
			found = append(found, i)
		}
	}
	if len(found) > 1 {
		c.Fatalf("List has instance %s %d times", id, len(found))
	}
	if len(found) == 0 {
		return sdk.Instance{}, false
	}
	return found[0], true
}

// same checks that two descriptions are of the same instance.
func (c *computeRun) same(what string, got, want sdk.Instance) {
	c.Helper()
	if !got.Created.Equal(want.Created) || got.Fingerprint != want.Fingerprint {
		c.Errorf("%s: it was created again, or has changed: time %s and fingerprint %s, want %s and %s",
			what, got.Created, got.Fingerprint, want.Created, want.Fingerprint)
	}
	for port, address := range want.Addresses {
		if got.Addresses[port] != address {
			c.Errorf("%s: port %q is at %q, want %q", what, port, got.Addresses[port], address)
		}
	}
	c.labels(what, got, want)
}

// running checks that an instance exists and is running.
func (c *computeRun) running(id string) sdk.Instance {
	c.Helper()
	i, err := c.Driver.Inspect(c.Context(), id)
	if err != nil || i.State != sdk.StateRunning {
		c.Fatalf("Inspect %s gives state %q, %v; want running (exit %+v)", id, i.State, err, i.Exit)
	}
	return i
}

// nothingOf checks that neither the driver nor the backend has an instance.
func (c *computeRun) nothingOf(id string) {
	c.Helper()
	if i, ok := c.listed(id); ok {
		c.Errorf("List has instance %s, which must not exist: %+v", id, i)
	}
	_, err := c.Driver.Inspect(c.Context(), id)
	wantCode(c, err, sdk.CodeNotFound, "Inspect of an instance that must not exist")
	c.nothingHidden()
}

// nothingHidden checks that the backend has no instances that List omits, if the fixture has Holds.
func (c *computeRun) nothingHidden() {
	c.Helper()
	if c.Holds == nil {
		return
	}
	list, err := c.Driver.List(c.Context(), c.Configure.Cluster)
	if err != nil {
		c.Fatalf("List: %v", err)
	}
	if there := c.Holds(c); len(there) != len(list) {
		c.Errorf("the backend has %d instances of the cluster, %q; List has %d", len(there), there, len(list))
	}
}

// asked returns an instance with the labels of its specification.
func asked(spec sdk.InstanceSpec) sdk.Instance {
	return sdk.Instance{
		ID: spec.ID, Cluster: spec.Cluster, Generation: spec.Generation, Service: spec.Service,
		Revision: spec.Revision, RevisionDigest: spec.RevisionDigest,
	}
}

func (c *computeRun) labels(what string, got, want sdk.Instance) {
	c.Helper()
	wantField(c, what+": Instance.id", got.ID, want.ID)
	wantField(c, what+": Instance.cluster", got.Cluster, want.Cluster)
	wantField(c, what+": Instance.generation", got.Generation, want.Generation)
	wantField(c, what+": Instance.service", got.Service, want.Service)
	wantField(c, what+": Instance.revision", got.Revision, want.Revision)
	wantField(c, what+": Instance.revision_digest", got.RevisionDigest, want.RevisionDigest)
}
