package observe

import (
	"context"
	"encoding/json"
	"fmt"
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
		Description: "With -f, a service is followed through its rollouts. The last 1,000 lines of destroyed " +
			"instances stay for a day.\n\n" +
			"Examples:\n  instar logs shop -f -tail 20\n  instar logs shop -ended -timestamps",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "f", Aliases: []string{"follow"}, Usage: "keep printing new output"},
			&cli.IntFlag{Name: "tail", Usage: "begin with the last `N` lines; 0: all"},
			&cli.DurationFlag{Name: "since", Usage: "leave out lines that are older (example: 10m)", DefaultText: "all"},
			&cli.BoolFlag{Name: "timestamps", Usage: "print the time of each line"},
			&cli.BoolFlag{Name: "ended", Usage: "show the ten instances of the service that were destroyed last"},
		},
		Action: connect.OneArgument("instance or service", u.logs),
	}
}

// logReader prints the output of instances.
type logReader struct {
	*ui.UI
	c     *cli.Context
	api   *client.Client
	since time.Time

	mu      sync.Mutex // one line at a time
	isNamed bool       // each line begins with its instance
}

func (u commands) logs(c *cli.Context, api *client.Client, name string) error {
	r := &logReader{UI: u.UI, c: c, api: api}
	if c.Duration("since") > 0 {
		r.since = time.Now().Add(-c.Duration("since"))
	}
	if c.Bool("ended") && c.Bool("f") {
		return ui.Usage("-f does not work with -ended")
	}
	if err := r.read(name); c.Err() == nil {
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
	_, err = r.api.Service(ctx, name, 0)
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
			WithHint("instar instance list shows both")
	}
	return r.printEnded(name, ended)
}

func (r *logReader) printEnded(name string, ended core.EndedOutputs) error {
	if len(ended.Instances) == 0 {
		r.SayErr("no instance of %s with output was destroyed within a day\n", name)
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
			if err := r.print(output.Instance, line); err != nil {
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
		err = r.watchStarts(ctx, service, first.Seq, func(id string) { begin(id, 0) })
		cancel()
		_ = group.Wait() // the streams were cancelled
		return err
	}
	return group.Wait()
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
			err = r.print(id, line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *logReader) print(id string, line core.LogLine) error {
	if !line.Time.IsZero() && line.Time.Before(r.since) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if ui.ForPrograms(r.c) {
		return r.Show(r.c, struct {
			Instance string       `json:"instance"`
			Line     core.LogLine `json:"line"`
		}{id, line}, nil)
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
