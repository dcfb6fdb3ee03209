package observe

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) logsCommand() *cli.Command {
	return &cli.Command{
		Name: "logs", Usage: "show the output of an instance, or of all instances of a service",
		ArgsUsage: "INSTANCE|SERVICE",
		Description: "Without flags, it shows the current instances, or else the one that ended last. With -f, a " +
			"service is followed through its rollouts.\n\n" +
			"-since, -until, -grep, -revision and -all search the output that the nodes keep, also of ended instances " +
			"and deleted services, in the order of time. With -f, -since and -grep filter the current instances.\n\n" +
			"Examples:\n  instar logs shop -f -tail 20\n  instar logs shop -since 2d -grep timeout -timestamps",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "f", Aliases: []string{"follow"}, Usage: "keep printing new output"},
			&cli.IntFlag{Name: "tail", Usage: "begin with the last `N` lines; 0: all"},
			&cli.StringFlag{Name: "since", Usage: "leave out lines before this `TIME` (examples: 2d, \"2026-03-01 14:00\")"},
			&cli.StringFlag{Name: "until", Usage: "leave out lines after this `TIME`"},
			&cli.StringFlag{Name: "grep", Usage: "only lines that contain `TEXT`; case matters if it has a capital letter"},
			&cli.IntFlag{Name: "revision", Usage: "only instances of revision `N`", DefaultText: "all"},
			&cli.BoolFlag{Name: "all", Usage: "show all output that the nodes keep"},
			&cli.BoolFlag{Name: "timestamps", Usage: "print the time of each line"},
			&cli.BoolFlag{Name: "ended", Usage: "show the ten instances of the service that were destroyed last"},
		},
		Action: connect.OneArgument("instance or service", u.logs),
	}
}

// logReader prints the output of instances.
type logReader struct {
	*ui.UI
	c      *cli.Context
	api    *client.Client
	filter core.LogSearch

	mu      sync.Mutex // one line at a time
	isNamed bool       // each line begins with its instance
	hasRead bool       // a line was read, whether or not it has matched
}

func (u commands) logs(c *cli.Context, api *client.Client, name string) error {
	filter, err := logFilter(c)
	if err != nil {
		return err
	}
	r := &logReader{UI: u.UI, c: c, api: api, filter: filter}
	read := r.read
	if isSearch(c) {
		read = r.search
	}
	if err := read(name); c.Err() == nil {
		return err
	}
	return nil // interrupted
}

func (r *logReader) read(name string) error {
	ctx := r.c.Context
	_, err := r.api.Instance(ctx, name, 0)
	if err == nil {
		return r.stream(ctx, name, r.c.Int("tail"))
	}
	if !core.IsNotFound(err) {
		return err
	}
	_, err = connect.Named(ctx, r.api, name)
	switch {
	case err == nil && !r.c.Bool("ended"):
		return r.readService(name)
	case err != nil && !core.IsNotFound(err):
		return err
	}
	isService := err == nil
	var ended core.EndedOutputs
	if core.CheckName("service", name) == nil { // it may have been deleted
		ended, err = r.api.EndedLogs(ctx, name, "")
	}
	if at := strings.LastIndex(name, "-"); at > 0 && !isService && len(ended.Instances) == 0 {
		ended, err = r.api.EndedLogs(ctx, name[:at], name)
	}
	switch {
	case isService && err != nil:
		return err
	case !isService && len(ended.Instances) == 0:
		return core.Errorf(core.CodeNotFound, "%q is neither an instance nor a service", name).
			WithHint("`instar instance list` shows both")
	}
	return r.printEnded(name, ended)
}

func (r *logReader) printEnded(name string, ended core.EndedOutputs) error {
	if len(ended.Instances) == 0 {
		r.SayErr("the nodes keep no output of ended instances of %s\n", name)
	}
	if len(ended.Unreachable) > 0 {
		r.SayErr("unreachable nodes may have more: %s\n", strings.Join(ended.Unreachable, ", "))
	}
	for _, output := range ended.Instances {
		r.isNamed = output.Instance != name
		lines := output.Lines
		if tail := r.c.Int("tail"); tail > 0 {
			lines = lines[max(len(lines)-tail, 0):]
		}
		for _, line := range lines {
			if err := r.print(core.LogEntry{Instance: output.Instance, Line: line}); err != nil {
				return err
			}
		}
	}
	return nil
}

// readService reads all instances of a service. With -f it also reads those that start later.
func (r *logReader) readService(service string) error {
	first, err := r.api.Instances(r.c.Context, client.List{Service: service, Limit: 1})
	if err != nil {
		return err
	}
	items, err := connect.All(r.c.Context, r.api.Instances, client.List{Service: service})
	if err != nil {
		return err
	}
	follow := r.c.Bool("f")
	r.isNamed = len(items) > 1
	ctx, cancel := context.WithCancel(r.c.Context)
	defer cancel()
	var group errgroup.Group
	begun := map[string]bool{}
	begin := func(id string, tail int) {
		if !begun[id] {
			begun[id] = true
			r.mu.Lock()
			r.isNamed = r.isNamed || len(begun) > 1
			r.mu.Unlock()
			group.Go(func() error { return r.streamOneOfMany(ctx, id, tail) })
		}
	}
	for i := range items {
		if status := items[i].Status; status != nil && status.Phase >= core.InstanceRunning {
			begin(items[i].Instance.ID, r.c.Int("tail"))
		}
	}
	if follow {
		if len(begun) == 0 {
			r.printLastEnded(service)
		}
		err = r.watchStarts(ctx, service, first.Seq, func(id string) { begin(id, 0) })
		cancel()
		_ = group.Wait() // the streams were cancelled
		return err
	}
	if err := group.Wait(); err != nil || r.hasRead {
		return err
	}
	if !slices.ContainsFunc(items, func(v core.InstanceView) bool { return v.Status != nil && v.Status.Healthy }) {
		r.printLastEnded(service)
	}
	return nil
}

// printLastEnded shows why a service has no running instance. That is an addition, so it does not fail.
func (r *logReader) printLastEnded(service string) {
	ended, err := r.api.EndedLogs(r.c.Context, service, "")
	switch {
	case err != nil:
		r.SayErr("%s has no healthy instance, and the output of ended ones cannot be read: %v\n", service, err)
		return
	case len(ended.Instances) == 0 && len(ended.Unreachable) > 0:
		r.SayErr("%s has no healthy instance. Unreachable nodes may have its output: %s\n",
			service, strings.Join(ended.Unreachable, ", "))
		return
	case len(ended.Instances) == 0:
		r.SayErr("%s has no healthy instance and no output: `instar status %[1]s` says why\n", service)
		return
	}
	ended.Instances = ended.Instances[len(ended.Instances)-1:]
	last := ended.Instances[0]
	r.SayErr("%s has no healthy instance. This is the output of %s (r%d), which ended at %s.\n"+
		"`instar logs %[1]s -all` shows earlier output, and `instar status %[1]s` what happens next.\n",
		service, last.Instance, last.Revision, last.Ended.Local().Format(time.DateTime))
	_ = r.printEnded(last.Instance, ended)
}

// watchStarts calls started for the instances of a service that report after a record that they were created.
func (r *logReader) watchStarts(ctx context.Context, service string, after uint64, started func(id string)) error {
	for event, err := range r.api.Watch(ctx, client.Watch{
		After: after, Kinds: []core.Kind{core.KindInstanceStatus}, Service: service,
	}) {
		if err != nil {
			return err
		}
		var status core.InstanceStatus
		if json.Unmarshal(event.Object, &status) == nil && status.Run == "" && status.Phase >= core.InstanceRunning {
			started(event.ID)
		}
	}
	return nil
}

// streamOneOfMany ignores an instance that is gone by now. With -f, an error does not end the other instances.
func (r *logReader) streamOneOfMany(ctx context.Context, id string, tail int) error {
	err := r.stream(ctx, id, tail)
	if err == nil || core.IsNotFound(err) || ctx.Err() != nil {
		return nil
	}
	if r.c.Bool("f") {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.SayErr("%s: %v\n", id, err)
	}
	return err
}

func (r *logReader) stream(ctx context.Context, id string, tail int) error {
	for line, err := range r.api.Logs(ctx, id, r.c.Bool("f"), tail) {
		if err == nil {
			err = r.print(core.LogEntry{Instance: id, Line: line})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *logReader) print(entry core.LogEntry) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasRead = true
	id, line := entry.Instance, entry.Line
	if !r.filter.Matches(line) {
		return nil
	}
	if ui.ForPrograms(r.c) {
		return r.Show(r.c, entry, nil)
	}
	text := line.Text
	if r.IsTerminal {
		text = table.Clean(text)
	}
	if r.isNamed {
		text = r.Style.Faint(id+" ") + text
	}
	if r.c.Bool("timestamps") && !line.Time.IsZero() {
		text = r.Style.Faint(line.Time.Local().Format("2006-01-02T15:04:05.000Z07:00 ")) + text
	}
	_, err := fmt.Fprintln(r.Out, text)
	return err
}
