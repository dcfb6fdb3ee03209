package repository

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/state"
)

// unstored has values that only this process knows, by the name of their job.
type unstored[T any] struct{ sync.Map }

func (u *unstored[T]) get(job string) T {
	stored, _ := u.Load(job)
	value, _ := stored.(T)
	return value
}

// Drill requests a drill.
func (s *Service) Drill(ctx context.Context, meta core.Meta, want core.BackupDrillRequest) (core.BackupJobView, error) {
	if err := checkDrill(s.State.View(), &want); err != nil {
		return core.BackupJobView{}, err
	}
	job := s.newJob(meta, core.BackupDrill)
	job.Drill = &want
	return s.request(ctx, meta, job)
}

func checkDrill(r state.Reader, want *core.BackupDrillRequest) error {
	if _, err := state.BackupRepository(r); err != nil {
		return err
	}
	if err := state.CheckLevel(r, "a drill", core.LevelKeeping); err != nil {
		return err
	}
	if _, err := (backupindex.Catalog{}).Choose(backupindex.Choice{From: want.From}); !core.IsNotFound(err) {
		return err // it has the wrong form
	}

	for _, name := range state.ServicesNamed(r, want.Services...) {
		if err := core.CheckName("service", name); err != nil {
			return err
		}
		if want.From == "" && state.Services.Seq(r, name) == 0 {
			return state.ErrNoService(name)
		}
	}
	return drill.CheckRoot()
}

// Rehearse requests a rehearsal. The set stays in memory, because it can have the values of secrets.
func (s *Service) Rehearse(ctx context.Context, meta core.Meta, set core.Set) (view core.BackupJobView, err error) {
	job := s.newJob(meta, core.BackupRehearse)
	job.Drill = &core.BackupDrillRequest{}
	if err := checkDrill(s.State.View(), job.Drill); err != nil {
		return view, err
	}

	var volumes map[string]core.Volume
	set, plan, err := s.Engine.Pin(ctx, deploy.Change{Meta: meta.WithVerb(core.VerbServiceApply), Set: set},
		func(tx *state.Tx) { volumes = maps.Collect(state.Volumes.All(tx)) })
	if err != nil {
		return view, err
	}

	for _, p := range plan.Services {
		i := slices.IndexFunc(set.Services, func(d core.Declared) bool { return d.Name == p.Service })
		if p.Action == core.ActionNone || i < 0 {
			continue
		}
		if why := s.Drills.Drivers().WhyUntestable(&set.Services[i].Spec); why != "" {
			return view, core.Errorf(core.CodeUnsupported, "service %q cannot be rehearsed: %s", p.Service, why)
		}
		if p.Count > 0 {
			job.Drill.Services = append(job.Drill.Services, p.Service)
		}
	}

	change := &drill.Change{Set: set, Plan: plan}
	if err := s.findOriginals(ctx, change, volumes); err != nil {
		return view, err
	}

	s.changes.Store(job.Name, change)
	view, err = s.request(ctx, meta, job)
	if err != nil || view.Name != job.Name {
		s.changes.Delete(job.Name)
	}
	return view, err
}

// drill runs a drill or a rehearsal. A new leader begins a drill again.
func (r *runner) drill(ctx context.Context, job *core.BackupJob) (err error) {
	defer r.changes.Delete(job.Name)
	defer r.progress.Delete(job.Name)

	named := *job.Drill
	named.Services = state.ServicesNamed(r.State.View(), named.Services...)
	job.Drill = &named
	request := drill.Request{
		BackupDrillRequest: *job.Drill, ClusterID: r.Node.ClusterID(), Change: r.changes.get(job.Name),
		Export: r.Artifacts.ExportPinned, Progress: func(text string) { r.progress.Store(job.Name, text) },
	}
	if job.Action == core.BackupRehearse && request.Change == nil {
		return errors.New("the leader has changed or restarted, and the change was not stored: rehearse it again")
	}

	// A witness must not get the data of services. It hands the leadership over, and the next leader begins again.
	for view := r.State.View(); state.IsWitness(view, r.Node.Node); view = r.State.View() {
		request.Progress("waiting until a node that runs services is the leader, because " + r.Node.Node + " is a witness")
		if err := r.State.Wait(ctx, view.Seq()+1); err != nil {
			return err
		}
	}

	var report core.DrillReport
	request.Repository, _, err = r.Node.Open(ctx)
	if err != nil {
		report.Failure = backups.Describe(err)
	} else {
		request.Keys, _ = r.Secrets.Keys(ctx) // the report names the services that lack one
		report = r.Drills.Run(ctx, request)
	}

	if job.Action == core.BackupDrill && len(job.Drill.Services) == 0 && report.Failure == "" {
		addNewerServices(r.State.View(), &report)
	}

	job.Backup, job.Report = report.Backup, &report
	job.Result, err = drill.Verdict(job.Drill.Services, &report)
	return err
}

// addNewerServices names the services of the cluster that the backup does not have.
func addNewerServices(r state.Reader, report *core.DrillReport) {
	byName := func(s core.ServiceDrill, name string) int { return strings.Compare(s.Service, name) }
	for name := range state.Services.All(r) {
		if i, isThere := slices.BinarySearchFunc(report.Services, name, byName); !isThere {
			report.Services = slices.Insert(report.Services, i, core.ServiceDrill{
				Service: name, Outcome: core.DrillUntested, Failure: &core.Failure{Message: "it is not in the backup"},
			})
		}
	}
}

// beginScheduledDrill begins the drill that follows a backup, if its schedule has one.
func (s *Service) beginScheduledDrill(tx *state.Tx, meta core.Meta, schedule string) {
	stored, _ := state.BackupRepository(tx)
	i := slices.IndexFunc(stored.Schedules, func(s core.BackupSchedule) bool { return s.Name == schedule })
	if i < 0 || stored.Schedules[i].Drill == nil {
		return
	}

	job := s.newJob(meta, core.BackupDrill)
	job.Schedule, job.Drill = schedule, stored.Schedules[i].Drill
	if mayBegin(tx, &job) {
		state.BackupJobs.Put(tx, job.Name, job)
	}
}

// noteDrill records a drill of the newest backup. It clears only the failures of what it has tested.
func noteDrill(r state.Reader, stored *core.BackupRepository, job *core.BackupJob, now time.Time) {
	named, results := job.Drill.Services, slices.Clone(job.Report.Services)
	isWhole := len(named) == 0 || job.Schedule != ""
	blamesService := slices.ContainsFunc(results, func(s core.ServiceDrill) bool { return s.Outcome == core.DrillFailed })
	switch {
	case isWhole && blamesService && job.Report.Failure == "":
		noteFailure(stored, core.BackupDrill, "", now)
	case isWhole:
		noteFailure(stored, core.BackupDrill, job.Failure, now)
	}

	// Nothing has passed in a drill that has failed as a whole.
	if failure := job.Report.Failure; failure != "" {
		results = slices.DeleteFunc(results, func(s core.ServiceDrill) bool { return s.Outcome != core.DrillFailed })
		for _, name := range named {
			results = slices.Insert(results, 0,
				core.ServiceDrill{Service: name, Outcome: core.DrillFailed, Failure: &core.Failure{Message: failure}})
		}
	}

	drills := map[string]core.LastDrill{}
	for name := range stored.Drills {
		if last, exists := state.LastDrill(r, name); exists {
			drills[name] = last
		}
	}
	for _, result := range results {
		next := core.LastDrill{ServiceDrill: result, At: now, Backup: job.Backup}
		drills[result.Service] = mergeDrill(drills[result.Service], next)
	}
	stored.Drills = drills

	// Services that do not fit into one sandbox are drilled one after the other.
	isPart := !isWhole && job.Report.Failure == ""
	if isPart && areAllDrilled(r, drills, stored.Failing[core.BackupDrill].Since) {
		noteFailure(stored, core.BackupDrill, "", now)
	}

	stored.Schedules = slices.Clone(stored.Schedules)
	for i := range stored.Schedules {
		if s := &stored.Schedules[i]; s.Drill != nil && covers(named, s.Drill.Services) {
			s.Drilled = now
		}
	}
}

// areAllDrilled reports whether each service has a result from after a time, and one of them is good.
func areAllDrilled(r state.Reader, drills map[string]core.LastDrill, since time.Time) bool {
	hasServed := false
	for name := range state.Services.All(r) {
		if !drills[name].At.After(since) {
			return false
		}
		hasServed = hasServed || drills[name].Outcome.IsGood()
	}
	return hasServed
}

func mergeDrill(last, next core.LastDrill) core.LastDrill {
	if last.Outcome == core.DrillFailed && next.Outcome == core.DrillUntested && last.Revision == next.Revision {
		return last
	}

	next.Good, next.GoodBackup = last.Good, last.GoodBackup
	if next.Outcome.IsGood() {
		next.Good, next.GoodBackup = next.At, next.Backup
	}
	if next.Failure != nil {
		next.Failure = &core.Failure{Message: next.Failure.Message}
	}
	return next
}

// covers reports whether a drill of some services includes one of others. No names mean all.
func covers(names, others []string) bool {
	isLeftOut := func(name string) bool { return !slices.Contains(names, name) }
	return len(names) == 0 || len(others) > 0 && !slices.ContainsFunc(others, isLeftOut)
}
