package drill

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// CertificateFile has the certificate and the key of all routes in a sandbox.
const CertificateFile = "/run/instar-drill/routes.pem"

// shortWait replaces the times for which a rollout only watches or serves requests. A sandbox has none.
const shortWait = core.Duration(time.Second)

// Meta is the author of all that a drill writes into the restored state.
var Meta = core.VerbBackupDrill.By("drill", "")

// TameSpec returns a spec that runs once on one machine, begins nothing by itself, and waits for no person. user is the
// default of its target in production.
func (p Plan) TameSpec(s core.Spec, user string) core.Spec {
	s.Constraints, s.Spread, s.EveryNode, s.Resources.CPU = nil, nil, false, 0
	s.Compute = tameCompute(&s, user)
	s.DependsOn = slices.DeleteFunc(slices.Clone(s.DependsOn), func(name string) bool {
		return p[name] != nil && !p[name].IsOpen()
	})

	env := map[string]string{"INSTAR_DRILL": "1"}
	maps.Copy(env, s.Env)
	s.Env = env

	s.Routes = edited(s.Routes, tameRoute)
	s.Tasks = edited(s.Tasks, func(t *core.TaskSpec) { t.Schedule, t.Zone, t.Overlap = "", "", "" })
	s.Volumes = edited(s.Volumes, func(v *core.VolumeSpec) {
		v.Copies, v.Failover, v.CopyEvery, v.MaxLoss = 0, "", 0, 0
		if v.EngineName() != "" {
			v.Source = ""
		}
	})

	// Without warm instances, a rollback shows whether the old revision starts with the new data.
	r := &s.Rollout
	r.Bake, r.KeepPrevious = min(r.Bake, shortWait), 0
	r.Canary, r.Sticky, r.Analysis, r.Approval = nil, 0, nil, nil
	if r.Strategy == core.StrategyCanary {
		r.Strategy = core.StrategyBlueGreen
	}
	return s
}

func edited[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

func tameCompute(s *core.Spec, user string) core.Compute {
	config := map[string]json.RawMessage{}
	_ = json.Unmarshal(s.Compute.Config, &config) // it is an object, or empty
	for _, outward := range []string{"log_driver", "log_options", "publish"} {
		delete(config, outward)
	}
	takesDefault := s.Compute.Driver == ProcessDriver && WorkloadOf(s).User == ""
	if takesDefault && user != "" {
		config["user"], _ = json.Marshal(user) // never fails
	}

	text, _ := json.Marshal(config) // it was JSON before
	return core.Compute{Driver: s.Compute.Driver, Config: text}
}

func tameRoute(r *core.RouteSpec) {
	if r.Driver != proxyDriver {
		r.Driver, r.Config = proxyDriver, nil
	}
	if r.TLS != nil {
		r.TLS = &core.TLS{Certificate: CertificateFile, Key: CertificateFile}
	}
	r.Target, r.Drain = "", min(r.Drain, shortWait)
}

// Tame changes a restored state, before anything acts on it. Afterwards no service has instances, and only those of the
// plan have volumes. users has the argument of TameSpec, by service.
func (p Plan) Tame(ctx context.Context, s *state.State, users map[string]string) error {
	v := s.View()
	steps := slices.Concat(
		deleteAll(v, state.Instances), deleteAll(v, state.InstanceStatuses), deleteAll(v, state.RouteStatuses),
		deleteAll(v, state.TaskRuns), deleteAll(v, state.Scalings), deleteAll(v, state.Patchings),
		deleteAll(v, state.Policies), deleteAll(v, state.Blocked), deleteAll(v, state.Advisories),
		deleteAll(v, state.Schedules), deleteAll(v, state.Streams), deleteAll(v, state.VolumeReplicas),
		deleteAll(v, state.VolumeRestores), deleteAll(v, state.VolumeMoves), deleteAll(v, state.VolumeSnapshots),
		deleteAll(v, state.BackupJobs), p.deleteOtherVolumes(v),
		editAll(v, state.Environments, func(_ *state.Tx, e *core.Environment) { e.CopyOf, e.Until = "", time.Time{} }),
		editAll(v, state.Routes, func(_ *state.Tx, r *core.Route) {
			tameRoute(&r.Spec)
			r.Pools, r.Hold, r.Maintenance = nil, nil, false
		}),
		editAll(v, state.Services, func(tx *state.Tx, svc *core.Service) { p.tameService(tx, svc, users[svc.Name]) }),
	)

	for len(steps) > 0 {
		done := 0
		_, err := s.Update(ctx, Meta, func(tx *state.Tx) error {
			for done = 0; done < len(steps) && tx.Size() < core.MaxTxnBytes/4; done++ {
				steps[done](tx)
			}
			return nil
		})
		if err != nil {
			return err
		}
		steps = steps[done:]
	}
	return nil
}

// step is a change that is small enough for one transaction.
type step func(*state.Tx)

func deleteAll[T any](r state.Reader, table state.Table[T]) (steps []step) {
	for id := range table.All(r) {
		steps = append(steps, func(tx *state.Tx) { table.Delete(tx, id) })
	}
	return steps
}

func editAll[T any](r state.Reader, table state.Table[T], edit func(*state.Tx, *T)) (steps []step) {
	for id := range table.All(r) {
		steps = append(steps, func(tx *state.Tx) {
			value, _ := table.Get(tx, id)
			edit(tx, &value)
			table.Put(tx, id, value)
		})
	}
	return steps
}

func (p Plan) deleteOtherVolumes(r state.Reader) (steps []step) {
	var needed []string
	for _, s := range p {
		needed = append(needed, s.Data...)
	}
	for id := range state.Volumes.All(r) {
		if !slices.Contains(needed, id) {
			steps = append(steps, func(tx *state.Tx) { state.Volumes.Delete(tx, id) })
		}
	}
	return steps
}

// tameService leaves a service with the revision that served, also if the backup was made during a rollout.
func (p Plan) tameService(tx *state.Tx, svc *core.Service, user string) {
	svc.Count, svc.Revision, svc.Previous, svc.KeepUntil = 0, svc.Active, 0, time.Time{}
	svc.Backoff, svc.Unplaced, svc.Maintenance = nil, nil, false

	if r, exists := state.Rollouts.Get(tx, core.RolloutID(svc.Name, svc.Rollouts)); exists && !r.Phase.Over() {
		r.Phase, r.EndedAt = core.RolloutSuperseded, r.PhaseAt
		state.Rollouts.Put(tx, r.ID(), r)
	}

	id := core.RevisionID(svc.Name, svc.Active)
	if revision, exists := state.Revisions.Get(tx, id); exists {
		revision.Spec = p.TameSpec(revision.Spec, user)
		state.Revisions.Put(tx, id, revision)
	}
}
