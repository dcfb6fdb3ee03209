package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// startLimit is how long a restore waits for its services before it says how they are.
const startLimit = 20 * time.Second

// DataReport tells people what a restore means for the data of services. It prints nothing for programs. What it
// cannot read it calls unknown, and that never fails the restore.
type DataReport struct {
	u      *ui.UI
	c      *cli.Context
	api    *client.Client
	tasks  map[string]bool  // that it has named
	copies []core.DataPlace // that the plan has found to be newer
	// followers are the copies that seemed to have what the volume has. planned are all places that the plan has seen.
	followers, planned []core.DataPlace

	InPlace bool // the current data is not kept
	// Said is what the command has printed as its result. The report does not repeat a command of it.
	Said string
}

// NewDataReport returns the report of one command.
func NewDataReport(u *ui.UI, c *cli.Context, api *client.Client) *DataReport {
	return &DataReport{u: u, c: c, api: api, tasks: map[string]bool{}}
}

// Moment formats the time and the age of data, in the zone of the daemon's messages.
func Moment(t time.Time) string {
	return t.UTC().Format("2006-01-02 15:04:05 MST") + " (" + table.Ago(t) + ")"
}

// Note prints a line.
func (r *DataReport) Note(format string, args ...any) { r.say(" ", format, args...) }

// Warn prints a line with the mark of a warning.
func (r *DataReport) Warn(format string, args ...any) { r.say(r.u.Style.Warn("!"), format, args...) }

func (r *DataReport) say(mark, format string, args ...any) {
	if !ui.ForPrograms(r.c) {
		r.u.Tell("%s %s\n", mark, table.Clean(fmt.Sprintf(format, args...)))
	}
}

// Read returns the places of a service's data, or says that they are unknown.
func (r *DataReport) Read(service string) (core.ServiceData, bool) {
	data, err := r.api.ServiceData(r.c.Context, service)
	if err != nil {
		r.Warn("where other data of %s is, is not known: %v", service, err)
	}
	return data, err == nil
}

// Plan says how old the data is that a service would get, and where newer data is.
func (r *DataReport) Plan(service string, from core.DataPlace) {
	r.Note("%s gets the data of %s", volumesText(service, &from), Moment(from.Taken))
	data, _ := r.Read(service)
	r.planned = data.Places
	r.warnOfFuture(&from)
	for _, p := range newerPlaces(data, &from) {
		switch {
		case p.Kind == core.DataCopy && from.Kind == core.DataCopy && p.Node == from.Node:
		case p.Kind == core.DataVolume && r.InPlace:
		case p.Kind == core.DataVolume && p.Trouble == "":
			r.Note("what %s has now is kept as a snapshot", p.Text())
		case p.Kind == core.DataCopy && p.Command+p.Trouble == "":
			r.followers = append(r.followers, p)
		case p.Kind == core.DataCopy && from.Kind != core.DataCopy:
			r.copies = append(r.copies, p)
			r.Warn("%s %s", newerText(&p), p.Offer())
		default:
			p.Command = "" // it may work only after this command
			r.Warn("%s %s", newerText(&p), p.Offer())
		}
	}
}

// Result says how old the data is that a service has got, where newer data is, and what the data lacks.
func (r *DataReport) Result(service string, from core.DataPlace) {
	r.Note("%s has the data of %s", volumesText(service, &from), Moment(from.Taken))
	data, isKnown := r.Read(service)

	// The volume has the restored data now, and its copies follow it.
	newer := slices.DeleteFunc(newerPlaces(data, &from), func(p core.DataPlace) bool {
		return p.Kind == core.DataVolume || p.Kind == core.DataCopy
	})
	for _, p := range newer {
		if p.Kind == core.DataBackup && r.isLatestBackupDamaged(service) { // its command would choose another
			p.Trouble = "that is damaged: `instar backup list`"
		}
		if strings.Contains(r.Said+";", p.Command+";") {
			p.Command = ""
		}
		r.Warn("%s %s", newerText(&p), p.Offer())
	}
	if !slices.ContainsFunc(newer, r.isJustSetAside) { // the volume was missing or empty, and its copies may not be
		r.copies, r.followers = append(r.copies, r.followers...), nil
	}
	for _, p := range r.copies {
		isListed := slices.ContainsFunc(newer, func(n core.DataPlace) bool {
			return r.isJustSetAside(n) && n.Node == p.Node
		})
		if !isListed {
			r.Warn("%s may have had newer data; `instar volume snapshot list %s` shows what its node sets aside",
				p.Text(), service)
		}
	}

	switch {
	case r.warnOfFuture(&from):
	case data.Restored && from.Kind != core.DataBackup:
		r.Warn("`instar backup list` may show newer backups")
	case data.Restored: // it does not know all backups
	case isKnown && len(newer)+len(r.copies) == 0:
		r.Note("this cluster knows of no newer data of %s", service)
	}

	view, _ := r.api.Service(r.c.Context, service, 0) // Services names an error
	active := view.Service.Active
	if from.Revision != 0 && active != 0 && from.Revision != active {
		r.Warn("revision %d wrote this data, and %s has revision %d", from.Revision, service, active)
	}
	if from.Revision == active { // as after a rollback: the data has what the tasks of this revision do
		data.Tasks = slices.DeleteFunc(data.Tasks, func(t core.DataTask) bool { return t.Service == service })
	}
	r.Tasks(data, from.Taken)
}

// warnOfFuture reports whether the date of a place is useless for a comparison, and says so.
func (r *DataReport) warnOfFuture(p *core.DataPlace) bool {
	isFuture := core.IsFuture(p.Taken, time.Now())
	if isFuture {
		r.Warn("a clock is or was wrong, so backups and snapshots with an earlier date may have newer data")
	}
	return isFuture
}

func (r *DataReport) isLatestBackupDamaged(service string) bool {
	all, _ := r.api.Backups(r.c.Context) // it only improves a hint
	i := slices.IndexFunc(all, func(b core.BackupSummary) bool { return slices.Contains(b.Services, service) })
	return i >= 0 && len(all[i].Damaged) > 0
}

func (r *DataReport) isJustSetAside(p core.DataPlace) bool {
	wasThere := slices.ContainsFunc(r.planned, func(before core.DataPlace) bool { return before.Name == p.Name })
	return p.Kind == core.DataSetAside && !wasThere
}

// volumesText names the only volume of a place, or else its service.
func volumesText(service string, p *core.DataPlace) string {
	if len(p.Volumes) == 1 {
		return core.VolumeID(service, p.Volumes[0])
	}
	return service
}

func newerText(p *core.DataPlace) string {
	if p.Reverted {
		return "the older data, with any writes since the revert, is in"
	}
	if p.Taken.IsZero() {
		return "newer data may be in"
	}
	return "newer data is in"
}

// newerPlaces returns the places that may be newer than one. Of each kind and node it returns the newest, but
// all that was set aside: after two restores, the first has set the newest writes aside.
func newerPlaces(data core.ServiceData, than *core.DataPlace) (newer []core.DataPlace) {
	for _, p := range data.Of(than.Volumes...).Places {
		isNamed := slices.ContainsFunc(newer, func(n core.DataPlace) bool { return n.Kind == p.Kind && n.Node == p.Node })
		if p.MayBeNewer(than.Taken) && (!isNamed || p.Kind == core.DataSetAside) {
			newer = append(newer, p)
		}
	}
	return newer
}

// Tasks names the tasks of rollouts that have run after the moment of some data.
func (r *DataReport) Tasks(data core.ServiceData, taken time.Time) {
	for _, t := range data.Tasks {
		id := core.TaskID(t.Service, t.Name)
		if !t.LastSuccess.After(taken) || r.tasks[id] {
			continue
		}

		r.tasks[id] = true
		r.Warn("task %s ran after the data was saved. If the data needs its changes, such as a migration: "+
			"`instar task run %s %s`", id, t.Service, t.Name)
	}
}

// Services waits a while for some services to start, and says how each is.
func (r *DataReport) Services(names ...string) {
	if ui.ForPrograms(r.c) {
		return
	}
	waiting, cancel := context.WithTimeout(r.c.Context, startLimit)
	defer cancel()
	for _, name := range names {
		r.awaitService(waiting, name)
	}
}

func (r *DataReport) awaitService(waiting context.Context, name string) {
	for {
		v, err := r.api.Service(r.c.Context, name, 0)
		switch failing := v.Service.Backoff; {
		case core.IsNotFound(err):
			r.Note("service %s does not exist; it finds the data when you apply it", name)
		case err != nil:
			r.Warn("the state of service %s is not known: %v", name, err)
		case v.Service.Count == 0:
			r.Note("service %s is scaled to 0", name)
		case v.Healthy >= v.Service.Count:
			r.Note("service %s is healthy, with revision %d", name, v.Service.Active)
		case failing != nil && failing.Failures > 1:
			r.Warn("service %s does not start: %s; see `instar status`", name, failing.Reason)
		case retry.Pause(waiting, pollInterval) == nil:
			continue
		default:
			r.Warn("service %s is not healthy yet: %s; see `instar status`", name,
				cmp.Or(v.Waiting, fmt.Sprintf("%d of %d instances are%s", v.Healthy, v.Service.Count, Trouble(&v))))
		}
		return
	}
}

// Replacements names the services whose instances a snapshot of the selected volumes replaces. It returns the volumes.
func (r *DataReport) Replacements(what string, selects func(*core.Volume) bool) ([]core.VolumeView, error) {
	volumes, err := connect.All(r.c.Context, r.api.Volumes, client.List{})
	volumes = slices.DeleteFunc(volumes, func(v core.VolumeView) bool { return !selects(&v.Volume) })

	named := map[string]bool{}
	for _, v := range volumes {
		if service := v.Volume.Service; v.SnapshotReplaces != "" && !named[service] {
			named[service] = true
			r.Warn("%s replaces the instance of %s: %s. Requests wait, and what it keeps outside of its volumes is lost",
				what, service, v.SnapshotReplaces)
		}
	}
	return volumes, err
}
