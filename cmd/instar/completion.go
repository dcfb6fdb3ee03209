package main

import (
	"context"
	"flag"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/cmdline"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// completionTimeout is how long the Tab key waits for names.
const completionTimeout = 5 * time.Second

func completionCommand(u *ui.UI) *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "print a completion script", ArgsUsage: "bash|zsh|fish",
		Description: "It completes commands, flags and names, and changes nothing.\n\n" +
			"Example:\n  instar completion bash > /etc/bash_completion.d/instar",
		Action: func(c *cli.Context) error {
			shell, err := ui.OneArgument(c, "shell")
			if err != nil {
				return err
			}
			script, ok := cmdline.Script("instar", shell)
			if !ok {
				return ui.Usage("no completion for %q", shell).WithHint("choose bash, zsh or fish")
			}
			return u.Show(c, map[string]string{"shell": shell, "script": script}, func() error {
				_, err := io.WriteString(u.Out, script)
				return err
			})
		},
	}
}

// nameKind returns the key in nameSources for a flag, or for an argument in an ArgsUsage.
func nameKind(l *cmdline.Line, what string) string {
	switch what {
	case "NAME", "ID": // an object of the command's group
		if len(l.Path) < 2 || l.Command.Name == "create" {
			return ""
		}
		if l.Name() == "policy revoke" {
			return "exception"
		}
		return strings.Join(l.Path[:len(l.Path)-1], " ")
	case "SERVICE/NUMBER":
		return "rollout"
	case "SERVICE/VOLUME":
		return "volume"
	case "SNAPSHOT":
		return l.Path[0] + " snapshot"
	case "-of":
		return "service"
	}
	return strings.ToLower(strings.TrimPrefix(what, "-"))
}

// nameSource reads names. args are the earlier arguments of the command.
type nameSource func(ctx context.Context, api *client.Client, args []string) []string

// namesOf makes a source from a list of the API. name returns "" to omit an item.
func namesOf[T any](
	read func(*client.Client, context.Context, client.List) (core.Page[T], error), name func(v *T, first string) string,
) nameSource {
	return func(ctx context.Context, api *client.Client, args []string) (names []string) {
		page := func(ctx context.Context, l client.List) (core.Page[T], error) { return read(api, ctx, l) }
		items, _ := connect.All(ctx, page, client.List{}) // a shell cannot show an error
		first := ""
		if len(args) > 0 {
			first, _, _ = strings.Cut(args[0], "/")
		}
		for i := range items {
			names = append(names, name(&items[i], first))
		}
		return names
	}
}

// ofService returns name if it belongs to the service that the command line names.
func ofService(name, owner, named string) string {
	if owner != named {
		return ""
	}
	return name
}

// nameSources has all calls that completion makes. They only read.
var nameSources = map[string]nameSource{
	"service": namesOf((*client.Client).Services,
		func(v *core.ServiceView, _ string) string { return v.Service.Name }),
	"rollout": namesOf((*client.Client).Rollouts,
		func(v *core.RolloutView, _ string) string { return v.Rollout.ID() }),
	"instance": namesOf((*client.Client).Instances,
		func(v *core.InstanceView, _ string) string { return v.Instance.ID }),
	"route": namesOf((*client.Client).Routes,
		func(v *core.RouteView, _ string) string { return v.Route.Name }),
	"node": namesOf((*client.Client).Nodes, func(v *core.Node, _ string) string { return v.Name }),
	"driver": namesOf((*client.Client).Drivers,
		func(v *core.DriverView, _ string) string { return v.Driver.Name }),
	"environment": namesOf((*client.Client).Environments,
		func(v *core.EnvironmentView, _ string) string { return v.Environment.Name }),
	"address": namesOf((*client.Client).Addresses,
		func(v *core.AddressView, _ string) string { return v.Address.Name }),
	"secret": namesOf((*client.Client).Secrets,
		func(v *core.SecretView, _ string) string { return v.Secret.Name }),
	"policy": namesOf((*client.Client).Policies,
		func(v *core.PolicyView, _ string) string { return v.Policy.Name }),
	"exception": namesOf((*client.Client).Exceptions,
		func(v *core.PolicyException, _ string) string { return v.ID }),
	"source": namesOf((*client.Client).Sources,
		func(v *core.SourceView, _ string) string { return v.Source.Name }),
	"checkpoint": namesOf((*client.Client).Checkpoints,
		func(v *core.Checkpoint, _ string) string { return v.Name }),
	"snapshot schedule": namesOf((*client.Client).Schedules, func(v *core.Schedule, _ string) string { return v.Name }),
	"audit stream":      namesOf((*client.Client).Streams, func(v *core.StreamView, _ string) string { return v.Name }),
	"patch":             namesOf((*client.Client).Patches, func(v *core.Patch, _ string) string { return v.ID }),
	"volume": namesOf((*client.Client).Volumes,
		func(v *core.VolumeView, _ string) string { return v.Volume.ID() }),
	"host": namesOf((*client.Client).HostCertificates,
		func(v *core.HostCertificateView, _ string) string { return v.Certificate.Host }),
	"token": namesOf((*client.Client).Tokens, func(v *client.Token, _ string) string {
		return strings.TrimPrefix(v.Principal, "token:")
	}),
	"task": namesOf((*client.Client).Tasks, func(v *core.TaskView, service string) string {
		return ofService(v.Spec.Name, v.Service, service)
	}),
	"volume snapshot": namesOf((*client.Client).VolumeSnapshots, func(v *core.VolumeSnapshot, service string) string {
		return ofService(v.Name, v.Service, service)
	}),
}

// completeNames returns the names for a flag or an argument. After an error it returns none.
func completeNames(ctx context.Context, app *cli.App, l *cmdline.Line, what string) []string {
	readsRollout := l.Name() == "rollout show" || l.Name() == "rollout watch" // these also take earlier ones
	if !readsRollout && strings.Contains(l.Command.ArgsUsage, "SERVICE[/") && strings.HasPrefix(what, "SERVICE/") {
		what = "SERVICE" // the rest is optional
	}
	kind := nameKind(l, what)
	switch kind {
	case "o":
		return ui.FormatsOf(l)
	case "context":
		store, err := connect.OpenContexts()
		if err != nil {
			return nil
		}
		names, _ := store.List()
		return names
	}
	read := nameSources[kind]
	if read == nil {
		return nil
	}
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.String("address", l.Values["address"], "")
	flags.String("context", l.Values["context"], "")
	api, err := connect.Client(cli.NewContext(app, flags, nil))
	if err != nil {
		return nil
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	return read(ctx, api, l.Args)
}
