package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) volumeSnapshotCommand() *cli.Command {
	return &cli.Command{
		Name: "snapshot", Usage: "take a snapshot of a volume, or of all volumes of a service", ArgsUsage: "SERVICE[/VOLUME]",
		Description: "The data is copied while the program runs. For the last changes the program is frozen, so the " +
			"snapshot has one instant, as after a power cut.\n" +
			"With snapshot_by = \"restart\" in the volume, or if the instance cannot be frozen, it is replaced by a new " +
			"one, and the copy is made between the two. Requests wait meanwhile.\n" +
			"If the service has tasks with when = \"before_snapshot\", these make the data ready, and the instance stays.\n\n" +
			"Examples:\n  instar volume snapshot redis\n  instar volume snapshot list redis\n" +
			"  instar volume snapshot remove redis 20261223t041502z",
		Flags:  append(dataFlags(), &cli.BoolFlag{Name: "plan", Usage: "only say whether it would replace the instance"}),
		Action: u.volumeSave,
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "snapshots of volumes, newest first", ArgsUsage: "[SERVICE]",
				Description: "Example:\n  instar volume snapshot list redis", Action: u.volumeSnapshotList,
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "delete a snapshot", ArgsUsage: "SERVICE SNAPSHOT",
				Description: "Example:\n  instar volume snapshot remove redis r12",
				Flags:       []cli.Flag{ui.YesFlag(), ui.ReasonFlag()},
				Action:      u.volumeSnapshotRemove,
			},
		},
	}
}

func (u commands) volumeRestoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "put a volume back to a snapshot, or all volumes of a service",
		ArgsUsage: "SERVICE[/VOLUME] SNAPSHOT",
		Description: "The current data becomes a snapshot, too. The service's instance is replaced by a new " +
			"one, which finds the data of the snapshot.\n\n" +
			"Example:\n  instar volume restore redis r12",
		Flags: append(dataFlags(), ui.YesFlag()), Action: u.volumeRestore,
	}
}

func dataFlags() []cli.Flag {
	return []cli.Flag{
		ui.ReasonFlag(),
		&cli.DurationFlag{Name: "timeout", Value: time.Hour, Usage: "for how long to wait until it is done"},
	}
}

// volumesOf reads SERVICE or SERVICE/VOLUME; no names are all volumes.
func volumesOf(arg string) (service string, names []string, err error) {
	service, name, one := strings.Cut(arg, "/")
	if service == "" || one && name == "" {
		return "", nil, ui.Usage("%q is neither a service nor a volume: write SERVICE or SERVICE/VOLUME", arg).
			WithHint("`instar volume list` shows those there are")
	}
	if one {
		names = []string{name}
	}
	return service, names, nil
}

func (u commands) volumeSave(c *cli.Context) error {
	arg, err := ui.OneArgument(c, "service or volume")
	if err != nil {
		return err
	}
	service, names, err := volumesOf(arg)
	if err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}

	report, services := follow.NewDataReport(u.UI, c, api), connect.Services(c.Context, api, service)
	volumes, err := report.Replacements("the snapshot", func(v *core.Volume) bool {
		isNamed := len(names) == 0 || slices.Contains(names, v.Name)
		return slices.Contains(services, v.Service) && v.Source == "" && isNamed
	})
	if err != nil {
		return err
	}
	if c.Bool("plan") {
		return u.showSnapshotPlan(c, arg, volumes)
	}

	s, err := api.SaveVolumes(c.Context, connect.Write(c), service, names)
	if err != nil {
		return err
	}

	var saved []core.VolumeSnapshot
	for _, one := range services {
		s.Service = one
		ended, err := u.awaitSnapshot(c, api, s)
		if err != nil {
			return err
		}
		saved = append(saved, ended)
	}

	var result any = saved
	if services[0] == service {
		result = saved[0]
	}
	return u.Show(c, result, func() error {
		for _, s := range saved {
			files, bytes := sumOf(&s)
			u.SayDone("snapshot %s   %s in %s\n", s.ID(), table.Size(bytes), english.Count(files, "file"))
			u.Say("  %s\n", pauseText(&s))
			if !s.Live && slices.ContainsFunc(volumes, func(v core.VolumeView) bool { return len(v.Instances) > 0 }) {
				report.Warn("the instance of %s was replaced", s.Service)
			}
		}
		return nil
	})
}

// awaitSnapshot returns a snapshot when it is saved.
func (u commands) awaitSnapshot(
	c *cli.Context, api *client.Client, asked core.VolumeSnapshot,
) (s core.VolumeSnapshot, err error) {
	err = follow.Until(u.UI, c, func(ctx context.Context) (left string, err error) {
		s, err = api.VolumeSnapshot(ctx, asked.Service, asked.Name)
		if err != nil || s.State.Over() {
			return "", err
		}
		return "snapshot " + s.ID() + ": " + stateText(s.State) + troubleOf(ctx, api, s.Service, s.Volumes[0].Name), nil
	})
	if err == nil && s.State != core.VolumeSaved {
		err = fmt.Errorf("snapshot %s has failed: %s", s.ID(), s.Failure)
	}
	return s, err
}

func (u commands) showSnapshotPlan(c *cli.Context, of string, volumes []core.VolumeView) error {
	if len(volumes) == 0 {
		return core.Errorf(core.CodeNotFound, "%q has no volume that instar can copy", of).
			WithHint("`instar volume list` lists the volumes")
	}
	return u.Show(c, volumes, func() error {
		u.Say("would take a snapshot of %s\n", english.Count(len(volumes), "volume"))
		return nil
	})
}

// troubleOf says after a semicolon why the node of a volume does not answer; empty: it answers, or that is not known.
func troubleOf(ctx context.Context, api *client.Client, service, volume string) string {
	if v, err := api.Volume(ctx, service, volume); err == nil && v.Trouble != "" {
		return "; " + table.Clean(v.Trouble)
	}
	return ""
}

// stateText says what is waited for.
func stateText(s core.VolumeState) string {
	switch s {
	case core.VolumeWaiting:
		return "its node looks whether there is room"
	case core.VolumeReady:
		return "waits until nothing writes to the data"
	case core.VolumeSaving:
		return "the data is copied"
	case core.VolumeRestoring:
		return "the data is put back"
	}
	return string(s)
}

func sumOf(s *core.VolumeSnapshot) (files, bytes int64) {
	for _, v := range s.Volumes {
		files, bytes = files+v.Files, bytes+v.Bytes
	}
	return files, bytes
}

func (u commands) volumeSnapshotList(c *cli.Context) error {
	if c.NArg() > 1 {
		return ui.Usage("unexpected argument %q", c.Args().Get(1))
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	items, err := connect.All(c.Context, api.VolumeSnapshots, client.List{Service: c.Args().First()})
	if err != nil {
		return err
	}
	slices.SortStableFunc(items, func(a, b core.VolumeSnapshot) int { return b.Created.Compare(a.Created) })
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no snapshots of volumes; take one with instar volume snapshot SERVICE, or with snapshot = true in " +
				"a volume block\n")
			return nil
		}
		t := table.New("SERVICE", "SNAPSHOT", "VOLUMES", "REVISION", "NODE", "SIZE", "STATE", "TAKEN", "REASON")
		for i := range items {
			s := &items[i]
			names := make([]string, len(s.Volumes))
			for n, v := range s.Volumes {
				names[n] = v.Name
			}
			_, bytes := sumOf(s)
			how, why := string(s.State), s.Reason
			if s.State == core.VolumeFailed || s.State == core.VolumeLost {
				how, why = u.Style.Bad(how), s.Failure
			}
			t.Row(s.Service, s.Name, table.List(names), fmt.Sprint(s.Revision), s.Node, table.Size(bytes), how,
				table.Ago(s.Created), table.Clean(why))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) volumeSnapshotRemove(c *cli.Context) error {
	service, name, err := volumeSnapshotName(c)
	if err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	if err := u.Confirm(c, fmt.Sprintf("Delete the snapshot %s of %s?", name, service)); err != nil {
		return err
	}
	a, err := api.RemoveVolumeSnapshot(c.Context, connect.Write(c), service, name)
	if err != nil {
		return err
	}
	return follow.Applied(u.UI, c, api, a,
		fmt.Sprintf("snapshot %s of %s is removed; its node deletes the data", name, service), nil)
}

// volumeSnapshotName reads the arguments SERVICE SNAPSHOT.
func volumeSnapshotName(c *cli.Context) (service, name string, err error) {
	if c.NArg() != 2 {
		return "", "", ui.Usage("expected two arguments (service and snapshot), got %d", c.NArg()).
			WithHint("`instar volume snapshot list` shows the snapshots")
	}
	return c.Args().First(), c.Args().Get(1), nil
}

func (u commands) volumeRestore(c *cli.Context) error {
	arg, snapshot, err := volumeSnapshotName(c)
	if err != nil {
		return err
	}
	service, names, err := volumesOf(arg)
	if err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}

	if connect.Services(c.Context, api, service)[0] != service {
		return u.restoreEnsemble(c, api, service, snapshot, names)
	}

	report := follow.NewDataReport(u.UI, c, api)
	from, isSaved := snapshotPlace(c.Context, api, service, snapshot, names)
	if isSaved { // otherwise the daemon refuses it
		report.Plan(service, from)
	}
	if err := u.Confirm(c, fmt.Sprintf("Put the data of %s back to snapshot %s?", arg, snapshot)); err != nil {
		return err
	}
	r, err := api.RestoreVolumes(c.Context, connect.Write(c), service, snapshot, names)
	if err != nil {
		return err
	}
	if err := u.untilRestored(c, api, &r); err != nil {
		return err
	}
	sayRestored(c.Context, api, report, &r)
	return nil
}

// snapshotPlace describes some volumes of a volume snapshot; without names, all. It returns false unless that is saved.
func snapshotPlace(
	ctx context.Context, api *client.Client, service, snapshot string, names []string,
) (core.DataPlace, bool) {
	s, err := api.VolumeSnapshot(ctx, service, snapshot)
	from := core.DataPlace{Kind: core.DataSnapshot, Name: s.Name, Node: s.Node, Taken: s.Taken, Revision: s.Revision}
	for _, v := range s.Volumes {
		if len(names) == 0 || slices.Contains(names, v.Name) {
			from.Volumes = append(from.Volumes, v.Name)
		}
	}
	return from, err == nil && s.State == core.VolumeSaved
}

// sayRestored says how a service is after a restore, and which data it has.
func sayRestored(ctx context.Context, api *client.Client, report *follow.DataReport, r *core.VolumeRestore) {
	report.Services(r.Service)
	if from, isSaved := snapshotPlace(ctx, api, r.Service, r.Snapshot, r.Volumes); isSaved {
		report.Result(r.Service, from)
	}
}

// rollbackWithData rolls a service back with its data. It names the snapshot, and fails if the data does not come back.
func (u commands) rollbackWithData(c *cli.Context, api *client.Client, service string) error {
	a, err := api.RollbackWithData(c.Context, connect.Write(c), service, c.Int("to"))
	if err != nil {
		return err
	}
	if r := a.Restore; r != nil && !ui.ForPrograms(c) {
		u.Say("restoring %s of %s from snapshot %s, which has the data of the switch\n",
			table.List(r.Volumes), service, r.Snapshot)
		if r.Saved != "" {
			u.Say("  the current data is saved first, as snapshot %s\n", r.Saved)
		}
	}
	if err := u.rolledBack(c, api, a); err != nil || a.Restore == nil || c.Bool("detach") {
		return err
	}
	if err := u.awaitRestore(c, api, a.Restore); err != nil {
		return err
	}
	if !ui.ForPrograms(c) {
		u.sayUsedUp(a.Restore)
	}
	sayRestored(c.Context, api, follow.NewDataReport(u.UI, c, api), a.Restore)
	return nil
}

// awaitRestore waits until a restore is over, and updates r. It returns an error if the restore has failed.
func (u commands) awaitRestore(c *cli.Context, api *client.Client, r *core.VolumeRestore) error {
	name := r.Name
	if err := follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
		now, err := api.VolumeRestore(ctx, r.Service)
		if err != nil {
			return "", err
		}
		*r = now
		if now.Name != name || now.State.Over() {
			return "", nil
		}
		return "data of " + r.Service + ": " + stateText(r.State) + troubleOf(ctx, api, r.Service, r.Volumes[0]), nil
	}); err != nil {
		return err
	}
	if r.Name != name {
		return fmt.Errorf("another restore of %s has followed this one, to %s", r.Service, r.Snapshot)
	}
	if r.State == core.VolumeFailed {
		return fmt.Errorf("the data of %s stays as it was: %s", r.Service, r.Failure)
	}
	return nil
}

func (u commands) sayUsedUp(r *core.VolumeRestore) {
	if r.UsesUp {
		u.Say("  node %s has no room for a copy, so snapshot %s has become the data of %s, and is not listed any more\n",
			r.Node, r.Snapshot, r.Service)
	}
}

// untilRestored waits until data is back, and says so.
func (u commands) untilRestored(c *cli.Context, api *client.Client, r *core.VolumeRestore) error {
	if err := u.awaitRestore(c, api, r); err != nil {
		return err
	}
	return u.Show(c, r, func() error {
		u.SayDone("the data of %s is that of snapshot %s\n", r.Service, r.Snapshot)
		if r.Saved != "" {
			u.Say("  what it replaced is snapshot %s\n", r.Saved)
		}
		u.sayUsedUp(r)
		return nil
	})
}
