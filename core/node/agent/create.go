package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// unavailableFor is the time for which the agent retries to create an instance while its driver or backend is
// unreachable. Then the instance has failed.
const unavailableFor = 2 * time.Minute

// create creates the instance. When it returns, the instance runs or has failed, or ctx has ended, or the instance
// should be destroyed and does not exist.
func (w *worker) create(ctx context.Context) {
	began := time.Now()
	var slow func() bool // the result of reportIfSlow
	var reported string  // why the instance waits, such as for a quota; without it, a rollout would only miss its deadline
	defer func() {
		if slow != nil {
			slow()
		}
	}()
	report := func(err error) {
		if message := "is not created yet: " + shortened(err.Error()); message != reported {
			reported = message
			w.advance(core.InstanceCreating, func(s *core.InstanceStatus) { s.Unhealthy = message })
		}
	}
	pause := retry.Backoff{First: 200 * time.Millisecond, Most: 10 * time.Second}
	for {
		var made sdk.Instance
		var err error
		version := w.target.version()
		if w.instance().Desired == core.DesiredRun {
			made, err = w.createOnce(ctx)
		} else if made, err = w.findExisting(ctx); sdk.CodeOf(err) == sdk.CodeNotFound {
			return
		}
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			w.reportCreated(ctx, made, version)
			return
		case errors.Is(err, errNotWanted): // the worker will get the new desired state, which ends ctx
		case errors.As(err, new(*notCurrentError)):
			began = time.Now() // the driver has not been called
		case errors.As(err, new(*inUseError)):
			began = time.Now()
			report(err)
		case sdk.CodeOf(err) == sdk.CodeUnavailable &&
			(min(time.Since(began), time.Since(w.began)) < unavailableFor || w.isBeingCreated(ctx)):
			if slow == nil {
				w.log.Warn("cannot create the instance yet, retrying", "error", err)
				slow = w.reportIfSlow(core.InstanceCreating)
			}
			if time.Since(began) > troubleAfter {
				report(err)
			}
		default:
			failure := failureOf(err)
			failure.Message = w.pieces.Load().Replace(failure.Message) // a driver may quote a sensitive attribute
			w.fail(ctx, core.InstanceFailed, failure)
			return
		}
		if !waitToRetry(ctx, &pause, err) {
			return
		}
	}
}

// isBeingCreated reports whether the backend still works on an instance after the call has timed out. Then only the
// progress deadline of the revision limits the time.
func (w *worker) isBeingCreated(ctx context.Context) bool {
	seen, err := w.findExisting(ctx)
	return err == nil && seen.State == sdk.StateCreating
}

// createOnce fetches the artifact and calls the driver once.
func (w *worker) createOnce(ctx context.Context) (sdk.Instance, error) {
	spec, err := w.spec(ctx)
	if err != nil {
		return sdk.Instance{}, err
	}
	driver, err := w.target.driver()
	if err != nil {
		return sdk.Instance{}, sdk.Unavailable(0, "%w", err)
	}
	if spec.Artifact.Digest != "" {
		stop := w.reportIfSlow(core.InstanceCreating)
		err := w.target.fetch(ctx, driver, spec.Artifact, w.reportFetch)
		stop()
		if err != nil {
			return sdk.Instance{}, fmt.Errorf("fetch %s: %w", artifactName(spec.Artifact), err)
		}
	}
	if err := w.addAddresses(ctx, &spec); err != nil {
		return sdk.Instance{}, err
	}
	err = w.addNames(ctx, &spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	if err := w.joinProject(ctx, &spec); err != nil {
		return sdk.Instance{}, err
	}
	if err := w.awaitTurn(ctx); err != nil {
		return sdk.Instance{}, err
	}
	if err := w.copyOriginals(ctx); err != nil {
		return sdk.Instance{}, err
	}
	select {
	case w.target.creates <- struct{}{}:
		defer func() { <-w.target.creates }()
	case <-ctx.Done():
		return sdk.Instance{}, ctx.Err()
	}
	if err := w.checkDesired(ctx); err != nil {
		return sdk.Instance{}, err
	}
	if err := w.addDirectPorts(ctx, &spec); err != nil {
		return sdk.Instance{}, err
	}
	if err := w.addSecrets(ctx, &spec); err != nil {
		return sdk.Instance{}, err
	}
	if err := w.addJoinToken(ctx, &spec); err != nil {
		return sdk.Instance{}, err
	}
	release, err := w.confirmVolumes(ctx, &spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer release()
	if err := w.askForTime(ctx); err != nil {
		return sdk.Instance{}, err
	}
	defer w.reportIfSlow(core.InstanceCreating)() // after the wait for other calls
	defer w.reportWaits(ctx)()
	made, err := driver.Create(ctx, spec)
	if err != nil {
		w.target.fetches.forget(spec.Artifact.Digest) // it may have been removed in the meantime
	}
	return made, err
}

// confirmVolumes is the last check before Create: the data is there, and no other instance writes to it. It prepares
// the volumes again, because a restore for which the instance has waited may have failed. Call release after Create.
func (w *worker) confirmVolumes(ctx context.Context, spec *sdk.InstanceSpec) (release func(), err error) {
	inst, view := w.instance(), w.agent.view()
	revision, err := state.Revisions.Find(view, core.RevisionID(inst.Service, inst.Revision))
	if err != nil {
		return nil, sdk.NotFound("%w", err)
	}
	spec.Volumes, err = w.agent.volumes.Prepare(ctx, view, &inst, revision.Spec.Volumes)
	if err != nil {
		return nil, err
	}
	for _, v := range spec.Volumes {
		if _, err := os.Stat(v.Source); v.Managed && err != nil {
			return nil, sdk.Unavailable(0, "the restore or adoption of its data has not ended: %w", err)
		}
	}
	nameRestore(view, spec)
	if err := w.checkForeignWriters(ctx, &revision.Spec); err != nil {
		return nil, err
	}
	release, err = w.claimVolumes(ctx, view, &revision.Spec)
	if err == nil {
		w.agent.volumes.MakeSubvolumes(ctx, inst.Service, revision.Spec.Volumes, func() bool { return w.isUnstarted(ctx) })
	}
	return release, err
}

// awaitTurn waits until the instance may start. It reports whether the instance is prepared.
func (w *worker) awaitTurn(ctx context.Context) error {
	if !w.instance().Waits {
		return nil
	}
	for {
		w.reportPrepared(ctx)
		select {
		case <-w.turn:
			w.began = time.Now()
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(preparedEvery):
		}
	}
}

// findExisting returns an instance that must be destroyed. A previous daemon may have created it before a crash.
func (w *worker) findExisting(ctx context.Context) (sdk.Instance, error) {
	driver, err := w.target.driver()
	if err != nil {
		return sdk.Instance{}, sdk.Unavailable(0, "%w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return driver.Inspect(ctx, w.id)
}

// reportCreated reports an instance that a version of the driver has created. It may have ended already.
func (w *worker) reportCreated(ctx context.Context, made sdk.Instance, version string) {
	if made.State == sdk.StateExited {
		w.exited(ctx, made.Exit)
		return
	}
	isGuarded := w.guardCreated(ctx) // before a route can know the instance
	w.advance(core.InstanceRunning, func(s *core.InstanceStatus) {
		s.Addresses, s.Fingerprint, s.FingerprintBy = made.Addresses, made.Fingerprint, version
		s.Unhealthy, s.Guarded, s.IP, s.Zone = "", isGuarded, made.IP, made.Zone
	})
}

// spec returns the spec for the driver. All of it comes from the store.
func (w *worker) spec(ctx context.Context) (sdk.InstanceSpec, error) {
	inst := w.instance()
	view := w.agent.view()
	revision, err := state.Revisions.Find(view, core.RevisionID(inst.Service, inst.Revision))
	if err != nil {
		return sdk.InstanceSpec{}, sdk.NotFound("%w", err)
	}
	configs := map[core.Digest][]byte{}
	for _, m := range revision.Spec.Mounts {
		if config, ok := state.Configs.Get(view, core.ConfigID(m.Config, m.Digest)); ok {
			configs[m.Digest] = config.Data
		}
	}
	spec, err := driverhost.InstanceSpec(w.agent.cfg.Cluster, w.agent.cfg.Generation, inst, revision, configs)
	svc, _ := state.Services.Get(view, inst.Service)
	spec.Overlaps = spec.Overlaps || svc.Count > 1 && !revision.Spec.Single
	if err == nil && w.isTask() {
		err = asTask(view, inst.Run, &spec)
	}
	if err != nil {
		return sdk.InstanceSpec{}, sdk.NotFound("%w", err)
	}
	spec.Volumes, err = w.agent.volumes.Prepare(ctx, view, &inst, revision.Spec.Volumes)
	return spec, err
}

func artifactName(a sdk.Artifact) string {
	if a.Source != "" {
		return a.Source
	}
	return a.Digest
}
