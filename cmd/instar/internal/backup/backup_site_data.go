package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// wantedVolumes are the managed volumes of a service, as a backup names them.
type wantedVolumes struct{ inUse, unused []string }

// restoreData restores each service whose data is missing. If one fails, the others still get theirs.
func (s *site) restoreData(ctx context.Context) error {
	err := follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		jobs, err := connect.All(ctx, s.api.BackupJobs, client.List{})
		if i := slices.IndexFunc(jobs, func(j core.BackupJobView) bool { return j.IsRunning() }); i >= 0 {
			return jobs[i].Progress, nil // of an interrupted command
		}
		return "", err
	})
	if err != nil {
		return err
	}

	wanted, err := s.findVolumes(ctx)
	if err != nil {
		return err
	}

	s.dataFailures = s.restoreSources(ctx)
	if err := s.restoreEnsembles(ctx, wanted); err != nil {
		return err
	}
	for _, service := range slices.Sorted(maps.Keys(wanted)) {
		s.noteFailure(service, s.restoreService(ctx, service, wanted[service]))
	}

	s.sayOutcome(ctx)
	return nil
}

func (s *site) noteFailure(service string, err error) {
	if err != nil {
		s.dataFailures = errors.Join(s.dataFailures, fmt.Errorf("%s: %w", service, err))
	}
}

// findVolumes returns the volumes to restore, by service.
func (s *site) findVolumes(ctx context.Context) (map[string]wantedVolumes, error) {
	volumes, err := connect.All(ctx, s.api.Volumes, client.List{})
	wanted := map[string]wantedVolumes{}
	for _, view := range volumes {
		v, what := &view.Volume, core.VolumeContent(view.Volume.ID())
		of := wanted[v.Service]
		switch {
		case slices.ContainsFunc(s.backup.Omitted, func(g core.BackupGap) bool { return g.What == what }):
			s.report.Warn("%s was excluded; `instar status` says how to start without it", what)
			s.leftOut = append(s.leftOut, what)
		case v.Source != "": // see restoreSources
		case isInUse(&view):
			of.inUse = append(of.inUse, what)
		default:
			of.unused = append(of.unused, what)
		}
		wanted[v.Service] = of
	}
	return wanted, err
}

func isInUse(v *core.VolumeView) bool { return v.Declared || len(v.Instances)+len(v.SharedWith) > 0 }

// restoreService restores the volumes that a service uses from one backup: the newest that has them all. An unused
// volume does not decide that; it comes from an earlier backup afterwards.
func (s *site) restoreService(ctx context.Context, service string, wanted wantedVolumes) error {
	var backups []*core.Backup
	var saved, missing []string
	for _, volume := range slices.Concat(wanted.inUse, wanted.unused) {
		b, err := s.history.NewestWith(ctx, service, volume)
		switch isInUse := slices.Contains(wanted.inUse, volume); {
		case isInUse && err != nil:
			return err
		case isInUse && b == nil:
			missing = append(missing, volume)
		case isInUse:
			saved = append(saved, volume)
		case b == nil:
			s.report.Warn("%s, which is not in use, is not restored: %v", volume, cmp.Or(err, s.errNoBackup("it")))
			s.leftOut = append(s.leftOut, volume)
		default:
			backups = append(backups, b)
		}
	}
	slices.SortFunc(backups, s.history.NewestFirst)

	if len(saved) > 0 {
		b, err := s.history.NewestWith(ctx, service, saved...)
		if b == nil {
			return cmp.Or(err, s.errNoBackup(english.And(saved)+" together"))
		}
		backups = slices.Insert(backups, 0, b)
	}

	// Each restore leaves the volumes alone that an earlier one has filled.
	for _, b := range slices.Compact(backups) {
		if err := s.fetchMissing(ctx, service, "", b); err != nil {
			return err
		}
	}
	if len(missing) > 0 {
		return s.errNoBackup(english.And(missing))
	}
	return nil
}

func (s *site) errNoBackup(what string) error {
	return fmt.Errorf("no backup up to %s has %s", s.backup.Time.Format(time.RFC3339), what)
}

// fetchMissing restores those managed volumes of a service from a backup that have no data on this node. If source is
// not empty, it restores the volume with that name instead.
func (s *site) fetchMissing(ctx context.Context, service, source string, b *core.Backup) error {
	how := core.BackupRestoreRequest{
		From: b.Name, Node: s.node, IfMissing: true, AcceptOlder: s.c.Bool("accept-older"),
		Volume: source, KeepDirectories: s.c.Bool("keep-directories"),
	}
	begun, err := s.api.RestoreFromBackup(ctx, connect.Write(s.c), service, how)
	if refusal, is := core.AsError(err); is && refusal.Hint != "" {
		return fmt.Errorf("%w (%s)", err, refusal.Hint)
	}
	if err != nil {
		return err
	}

	job, err := s.awaitJob(s.c, s.api, begun.Name)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(s.c) {
		s.SayDone("%s\n", job.Result)
	}

	for _, t := range begun.Transfers {
		restore, _ := s.api.VolumeRestore(ctx, t.Service) // there is none if the node had all data
		if restore.Fetched == t.Name() {
			t.Volumes = restore.Volumes
			s.report.Result(t.Service, placeOf(&t.BackupPart))
		}
	}
	return nil
}

// sayOutcome names what the restored cluster lacks.
func (s *site) sayOutcome(ctx context.Context) {
	s.sayNewerBackup()

	addresses, err := connect.All(ctx, s.api.Addresses, client.List{})
	if err != nil {
		s.report.Warn("the state of the floating addresses is not known: %v", err)
	}
	sayUnheld(s.report, addresses)

	services, err := connect.All(ctx, s.api.Services, client.List{})
	if err != nil {
		s.report.Warn("the state of the services is not known: %v", err)
	}
	for _, v := range services {
		// The state is saved after the volumes. Any task in between may have changed them, also without a declared call.
		if len(s.backup.Services) > 0 {
			data, _ := s.report.Read(v.Service.Name)
			s.report.Tasks(data, s.backup.Time)
		}
	}
}

func (s *site) sayNewerBackup() {
	if all := s.history.Backups(); len(all) > 0 && all[0].Name != s.backup.Name {
		s.report.Warn("newer data is in backup %s of %s", all[0].Name, follow.Moment(all[0].Time))
	}
}

func sayUnheld(report *follow.DataReport, addresses []core.AddressView) {
	for _, v := range addresses {
		if a := &v.Address; a.Paused != "" {
			report.Warn("this cluster does not take address %s (%s): %s. Unless this is a trial, free the IP, then: "+
				"`instar address resume %[1]s`", a.Name, a.IP, a.Paused)
		} else if len(v.Nodes) == 0 {
			report.Warn("address %s (%s) does not answer: only a member of a cluster in its subnet can hold it. Unless "+
				"this is a trial, point its clients to this machine. Or restore on an empty node whose configuration has a "+
				"cluster block; that node lacks what is written here meanwhile", a.Name, a.IP)
		}
	}
}
