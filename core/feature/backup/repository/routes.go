package repository

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/comeback"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

type initInput struct {
	route.WriteInput
	Body core.BackupInit
}

type commandInput struct{ route.WriteInput }

type namedInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

type scheduleInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
	Body core.BackupSchedule
}

type checkInput struct {
	route.WriteInput
	Percent int `query:"percent" minimum:"0" maximum:"100" default:"100" doc:"How much of the data is read"`
}

type restoreInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63" doc:"Of a service in the backup"`
	Body core.BackupRestoreRequest
}

type drillInput struct {
	route.WriteInput
	Body core.BackupDrillRequest
}

type rehearseInput struct {
	route.WriteInput
	Body struct {
		Set core.Set `json:"set"`
	}
}

type showInput struct {
	From string `query:"from" maxLength:"63" doc:"The name of a backup, or a time in RFC 3339; default: the newest"`
}

type fileInput struct {
	From string `query:"from" maxLength:"63" doc:"The name of a backup, or a time in RFC 3339; default: the newest"`
	Path string `query:"path" maxLength:"4096" doc:"Begins with volumes/SERVICE/VOLUME, nodes/NODE or cluster"`
}

type jobInput struct {
	Name string `path:"name" maxLength:"63"`
}

// Routes returns the operations on the repository, its backups and its jobs.
func (s *Service) Routes() []route.Route { return append(s.commands(), s.reads()...) }

// commands returns the operations that write. Only admins choose where the data goes.
func (s *Service) commands() []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "init-backup-repository", Path: "PUT /v1/backup/repository",
			Summary: "Create or open the restic repository for backups",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbBackupInit, DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *initInput) (core.BackupRepository, error) {
			return s.Init(ctx, meta, in.Body)
		}),
		route.Write(route.Operation{
			ID: "resume-backups", Path: "POST /v1/backup/resume",
			Summary: "Let a restored cluster write to the repository again, and to all other places of the original",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupResume, DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, _ *commandInput) (core.Receipt, error) {
			return s.Resume(ctx, meta)
		}),
		route.Write(route.Operation{
			ID: "put-backup-schedule", Path: "PUT /v1/backup/schedules/{name}",
			Summary: "Schedule backups",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupSchedule, DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *scheduleInput) (core.Receipt, error) {
			in.Body.Name = in.Name
			return s.Schedule(ctx, meta, in.Body)
		}),
		route.Write(route.Operation{
			ID: "delete-backup-schedule", Path: "DELETE /v1/backup/schedules/{name}",
			Summary: "Delete a schedule; its backups stay",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupUnschedule, DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *namedInput) (core.Receipt, error) {
			return s.Unschedule(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "create-backup", Path: "POST /v1/backups",
			Summary: "Begin a backup",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupCreate,
		}, func(ctx context.Context, meta core.Meta, _ *commandInput) (core.BackupJobView, error) {
			return s.request(ctx, meta, s.newJob(meta, core.BackupCreate))
		}),
		route.Write(route.Operation{
			ID: "remove-backup", Path: "DELETE /v1/backups/{name}",
			Summary: "Begin to delete a backup",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupRemove,
		}, func(ctx context.Context, meta core.Meta, in *namedInput) (core.BackupJobView, error) {
			return s.Remove(ctx, meta, in.Name)
		}),
		route.Write(route.Operation{
			ID: "check-backups", Path: "POST /v1/backup/check",
			Summary: "Begin to verify the repository",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupCheck,
		}, func(ctx context.Context, meta core.Meta, in *checkInput) (core.BackupJobView, error) {
			job := s.newJob(meta, core.BackupCheck)
			job.Percent = in.Percent
			return s.request(ctx, meta, job)
		}),
		route.Write(route.Operation{
			ID: "restore-from-backup", Path: "POST /v1/backup/restore/{name}",
			Summary: "Begin to restore the data of a service",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupRestore,
		}, func(ctx context.Context, meta core.Meta, in *restoreInput) (core.BackupJobView, error) {
			return s.Restore(ctx, meta, in.Name, in.Body)
		}),
		route.Write(route.Operation{
			ID: "drill-backup", Path: "POST /v1/backup/drill",
			Summary: "Begin to restore a backup in a sandbox, and to check its services",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupDrill,
		}, func(ctx context.Context, meta core.Meta, in *drillInput) (core.BackupJobView, error) {
			return s.Drill(ctx, meta, in.Body)
		}),
		route.Write(route.Operation{
			ID: "rehearse", Path: "POST /v1/backup/rehearse",
			Summary: "Begin to apply a set to the newest backup in a sandbox, and to roll it back",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbBackupRehearse,
		}, func(ctx context.Context, meta core.Meta, in *rehearseInput) (core.BackupJobView, error) {
			return s.Rehearse(ctx, meta, in.Body.Set)
		}),
		route.Write(route.Operation{
			ID: "cancel-backup-job", Path: "POST /v1/backup/jobs/{name}/cancel",
			Summary: "End a job on the repository",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbBackupCancel,
		}, func(ctx context.Context, meta core.Meta, in *namedInput) (core.Receipt, error) {
			return s.Cancel(ctx, meta, in.Name)
		}),
	}
}

// reads returns the operations that read. Files are for admins, because configurations of nodes can have credentials.
func (s *Service) reads() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "get-backup-repository", Path: "GET /v1/backup/repository",
			Summary: "The repository for backups, with its schedules",
			Roles:   route.Everyone, Scope: route.WholeCluster, Shows: []core.Kind{core.KindBackupRepository},
		}, func(context.Context, *struct{}) (core.BackupRepository, error) {
			return state.BackupRepository(s.State.View())
		}),
		route.JSON(route.Operation{
			ID: "list-restored-services", Path: "GET /v1/backup/restored",
			Summary: "Whether the services of a restored cluster serve again, and what this node lacks for them",
			Roles:   route.Operators, Scope: route.WholeCluster,
		}, func(context.Context, *struct{}) (core.RestoredServices, error) {
			judge := comeback.Judge{
				View: s.State.View(), Node: s.Node.Node, Now: s.Now(), CheckSources: s.Node.Sources.CheckDeclared,
			}
			return core.RestoredServices{Items: judge.Services()}, nil
		}),
		route.JSON(route.Operation{
			ID: "list-backup-jobs", Path: "GET /v1/backup/jobs",
			Summary: "The running and the latest jobs on the repository",
			Roles:   route.Everyone, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindBackupJob, core.KindBackupTransfer, core.KindBackupStatus},
		}, func(ctx context.Context, in *route.ListInput) (core.Page[core.BackupJobView], error) {
			v := s.State.View()
			views := route.Map(state.BackupJobs.All(v), func(j core.BackupJob) core.BackupJobView { return s.jobView(v, j) })
			return route.Page(ctx, *in, v.Seq(), views), nil
		}),
		route.JSON(route.Operation{
			ID: "get-backup-job", Path: "GET /v1/backup/jobs/{name}",
			Summary: "A job on the repository, with its progress",
			Roles:   route.Everyone, Scope: route.WholeCluster, Runs: route.OnLeader,
		}, func(_ context.Context, in *jobInput) (core.BackupJobView, error) {
			v := s.State.View()
			job, err := state.BackupJobs.Find(v, in.Name)
			return s.jobView(v, job), err
		}),
		route.JSON(route.Operation{
			ID: "list-backups", Path: "GET /v1/backups",
			Summary: "The backups in the repository, newest first",
			Roles:   route.Auditors, Scope: route.WholeCluster,
		}, func(ctx context.Context, _ *struct{}) (core.BackupList, error) {
			_, catalog, err := s.list(ctx)
			return core.BackupList{Items: catalog.Backups("")}, err
		}),
		route.JSON(route.Operation{
			ID: "get-backup", Path: "GET /v1/backup/index",
			Summary: "What a backup has, and what it lacks",
			Roles:   route.Auditors, Scope: route.WholeCluster,
		}, func(ctx context.Context, in *showInput) (core.Backup, error) {
			o, err := s.open(ctx, in.From, "")
			return o.Backup, err
		}),
		route.JSON(route.Operation{
			ID: "list-backup-files", Path: "GET /v1/backup/files",
			Summary: "The entries of a directory in a backup",
			Roles:   route.Admins, Scope: route.WholeCluster,
		}, func(ctx context.Context, in *fileInput) (core.BackupFiles, error) {
			return s.Files(ctx, in.From, in.Path)
		}),
		route.Stream(route.Operation{
			ID: "download-backup-file", Path: "GET /v1/backup/file",
			Summary: "Download a file of a backup, or a directory as a tar archive",
			Roles:   route.Admins, Scope: route.WholeCluster,
			HandsOut: core.VerbDownloadBackup,
		}, func(ctx context.Context, in *fileInput) (*huma.StreamResponse, error) {
			data, write, err := s.Download(ctx, in.From, in.Path)
			if err != nil {
				return nil, err
			}
			return route.Download(ctx, data, "application/octet-stream", write)
		}),
	}
}
