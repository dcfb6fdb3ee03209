package snapshot

import (
	"context"
	"io"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

type downloadInput struct {
	Artifacts bool `query:"artifacts"`
	Volumes   bool `query:"volumes"`
	Encrypt   bool `query:"encrypt" doc:"Encrypt the file to the recovery key"`
}

type snapshotRecipient struct {
	Recipient string `json:"recipient" doc:"A public key of age"`
}

type listInput struct {
	In  string `query:"in" required:"true" maxLength:"2048"`
	All bool   `query:"all" doc:"Also those of other clusters"`
}

type saveInput struct {
	route.WriteInput
	Body placeInput
}

type placeInput struct {
	To        string `json:"to" maxLength:"2048" doc:"A directory of the node, file:///…, s3://… or azblob://…"`
	Artifacts bool   `json:"artifacts,omitempty" doc:"Include the artifacts of revisions in use"`
	Volumes   bool   `json:"volumes,omitempty" doc:"Include the latest snapshot of the volumes of each service"`
	Encrypt   bool   `json:"encrypt,omitempty" doc:"Encrypt the file to the recovery key"`
}

type pruneInput struct {
	route.WriteInput
	Body struct {
		In      string        `json:"in" maxLength:"2048"`
		Keep    int           `json:"keep,omitempty" minimum:"0" doc:"Number of newest snapshots to keep"`
		KeepFor core.Duration `json:"keep_for,omitempty" doc:"Keep snapshots that are not older"`
	}
}

type verifyInput struct {
	Body struct {
		File string   `json:"file" maxLength:"2048"`
		Keys []string `json:"keys,omitempty" doc:"Public keys to trust in addition to those of the cluster"`
		Deep bool     `json:"deep,omitempty" doc:"Restore it into a scratch directory"`
	}
}

type scheduleInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
	Body core.Schedule
}

type unscheduleInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

type drillRequest struct {
	In   string   `json:"in" maxLength:"2048"`
	Keys []string `json:"keys,omitempty"`
}

type drillInput struct{ Body drillRequest }

// Routes returns the operations on snapshots and their schedules. A snapshot contains everything, also the audit log.
// A directory belongs to one node, so the node that receives a request answers it.
func (s *Service) Routes() []route.Route {
	return []route.Route{
		route.Stream(route.Operation{
			ID: "download-snapshot", Path: "GET /v1/snapshot",
			Summary: "Make a snapshot and download it",
			Roles:   route.Operators, Scope: route.WholeCluster,
			HandsOut: core.VerbDownloadSnapshot,
		}, s.download),
		route.JSON(route.Operation{
			ID: "show-snapshot-recipient", Path: "GET /v1/snapshots/recipient",
			Summary: "The public part of the recovery key, to which snapshots are encrypted",
			Roles:   route.Operators, Scope: route.WholeCluster,
		}, func(context.Context, *struct{}) (snapshotRecipient, error) {
			recipient, err := Recipient(s.State.View())
			return snapshotRecipient{recipient}, err
		}),
		route.JSON(route.Operation{
			ID: "save-snapshot", Path: "POST /v1/snapshots",
			Summary: "Make a snapshot in a directory or bucket",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: route.NoRecord, Runs: route.OnReceiver,
			HandsOut: core.VerbDownloadSnapshot,
		}, s.save),
		route.JSON(route.Operation{
			ID: "list-snapshots", Path: "GET /v1/snapshots",
			Summary: "Snapshots in a directory or bucket, newest first",
			Roles:   route.Operators, Scope: route.WholeCluster,
		}, s.list),
		route.JSON(route.Operation{
			ID: "prune-snapshots", Path: "POST /v1/snapshots/prune",
			Summary: "Delete old snapshots of this cluster",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: route.NoRecord, Runs: route.OnReceiver,
		}, s.prune),
		route.JSON(route.Operation{
			ID: "verify-snapshot", Path: "POST /v1/snapshots/verify",
			Summary: "Verify a snapshot file",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: route.NoRecord, Runs: route.OnReceiver,
		}, func(ctx context.Context, in *verifyInput) (core.SnapshotReport, error) {
			return s.Verify(ctx, in.Body.File, in.Body.Keys, in.Body.Deep)
		}),
		route.Write(route.Operation{
			ID: "drill", Path: "POST /v1/snapshots/drill",
			Summary: "Restore the newest snapshot into a scratch directory, and report the result",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSnapshotDrill, Runs: route.OnReceiver,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *drillInput) (core.SnapshotReport, error) {
			return s.Drill(ctx, meta, in.Body.In, in.Body.Keys)
		}),
		route.JSON(route.Operation{
			ID: "list-schedules", Path: "GET /v1/schedules",
			Summary: "Schedules of snapshots",
			Roles:   route.Everyone, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindSchedule, core.KindDrill},
		}, s.listSchedules),
		route.Write(route.Operation{
			ID: "put-schedule", Path: "PUT /v1/schedules/{name}",
			Summary: "Schedule snapshots",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSchedulePut,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *scheduleInput) (core.Receipt, error) {
			in.Body.Name = in.Name
			return s.Schedule(ctx, meta, in.Body)
		}),
		route.Write(route.Operation{
			ID: "delete-schedule", Path: "DELETE /v1/schedules/{name}",
			Summary: "Delete a schedule; its snapshots stay",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbScheduleDelete,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *unscheduleInput) (core.Receipt, error) {
			return s.Unschedule(ctx, meta, in.Name)
		}),
	}
}

func (s *Service) download(ctx context.Context, in *downloadInput) (*huma.StreamResponse, error) {
	if _, err := Recipient(s.State.View()); in.Encrypt && err != nil {
		return nil, err
	}
	parts := core.SnapshotParts{Artifacts: in.Artifacts, Volumes: in.Volumes, Encrypt: in.Encrypt}
	data := s.describeFile(parts)
	return route.Download(ctx, data, "application/octet-stream", func(ctx context.Context, w io.Writer) error {
		_, err := s.Repository.Maker.Write(ctx, w, parts)
		return err
	})
}

func (s *Service) save(ctx context.Context, in *saveInput) (core.SnapshotSaved, error) {
	parts := core.SnapshotParts{Artifacts: in.Body.Artifacts, Volumes: in.Body.Volumes, Encrypt: in.Body.Encrypt}
	if err := bucket.CheckAddress(in.Body.To); err != nil {
		return core.SnapshotSaved{}, err
	}

	place := in.Body.To
	if address, err := url.Parse(place); err == nil && address.User != nil {
		place = address.Redacted()
	}
	if err := route.HandOut(ctx, s.describeFile(parts)+" (to "+place+")"); err != nil {
		return core.SnapshotSaved{}, err
	}

	file, manifest, err := s.Repository.Save(ctx, in.Body.To, parts)
	return core.SnapshotSaved{File: file, Manifest: manifest}, err
}

// describeFile says what a snapshot file contains, for the audit log.
func (s *Service) describeFile(parts core.SnapshotParts) string {
	content := []string{"the state", "the audit log"}
	if _, err := Recipient(s.State.View()); err == nil {
		content = append(content, "the encrypted keys of secrets")
	}
	if parts.Artifacts {
		content = append(content, "artifacts")
	}
	if parts.Volumes {
		content = append(content, "volumes")
	}

	if parts.Encrypt {
		return "an encrypted snapshot file with " + english.And(content)
	}
	return "a snapshot file with " + english.And(content)
}

func (s *Service) list(ctx context.Context, in *listInput) (core.SnapshotList, error) {
	cluster := s.Cluster
	if in.All {
		cluster = ""
	}
	files, err := s.Repository.List(ctx, in.In, cluster)
	return core.SnapshotList{Items: files}, err
}

func (s *Service) prune(ctx context.Context, in *pruneInput) (core.SnapshotList, error) {
	files, err := s.Repository.Prune(ctx, in.Body.In, s.Cluster, in.Body.Keep, in.Body.KeepFor.Std())
	return core.SnapshotList{Items: files}, err
}

func (s *Service) listSchedules(ctx context.Context, in *route.ListInput) (core.Page[core.Schedule], error) {
	v := s.State.View()
	return route.Page(ctx, *in, v.Seq(), state.Schedules.All(v)), nil
}
