package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/sdk/kit/english"
)

// deleteServices deletes the services of the command line, or those of a project.
func (u commands) deleteServices(c *cli.Context) error {
	switch {
	case c.IsSet("project") && (c.NArg() > 0 || c.String("project") == ""):
		return ui.Usage("expected either services, or -project with a name")
	case !c.IsSet("project") && c.NArg() <= 1:
		return connect.OneArgument("service", u.serviceDelete)(c)
	}
	return connect.Action(u.deleteTogether)(c)
}

func (u commands) deleteTogether(c *cli.Context, api *client.Client) error {
	names := c.Args().Slice()
	if project := c.String("project"); project != "" {
		services, err := servicesOf(c.Context, api, project)
		if err != nil {
			return err
		}
		if len(services) == 0 {
			return ui.Failed("no service has the project %q", project).WithHint("`instar service list` lists the services")
		}
		for _, svc := range services {
			names = append(names, svc.Name)
		}
	}

	if err := u.Confirm(c, fmt.Sprintf("Delete %s, with routes and instances?", english.And(names))); err != nil {
		return err
	}
	a, err := deleteAll(c, api, names)
	if err != nil {
		return err
	}
	return follow.Work{
		Begun: "deleting " + english.And(names), Shows: "instar service list", Left: allDeleted(api, names),
		Done: "deleted " + english.And(names),
	}.FollowApplied(u.UI, c, a)
}

// servicesOf returns the services of a project that the caller may see.
func servicesOf(ctx context.Context, api *client.Client, project string) (services []core.Service, err error) {
	all, err := connect.All(ctx, api.Services, client.List{})
	for _, v := range all {
		if v.Project == project {
			services = append(services, v.Service)
		}
	}
	return services, err
}

// deleteAll deletes services together. The warnings of its result name the volumes and the secrets that stay.
func deleteAll(c *cli.Context, api *client.Client, names []string) (core.Applied, error) {
	secrets, err := connect.All(c.Context, api.Secrets, client.List{})
	if err != nil {
		return core.Applied{}, err
	}

	a, err := api.DeleteServices(c.Context, connect.Write(c), names)
	for _, s := range secrets {
		isNeeded := slices.ContainsFunc(usersOfSecret(&s), func(user string) bool { return !slices.Contains(names, user) })
		if len(s.UsedBy) > 0 && !isNeeded {
			a.Warnings = append(a.Warnings,
				fmt.Sprintf("secret %s stays; to delete it: `instar secret remove %[1]s`", s.Secret.Name))
		}
	}
	return a, err
}

func allDeleted(api *client.Client, names []string) follow.Progress {
	return func(ctx context.Context) (string, error) {
		for _, name := range names {
			if left, err := follow.Deleted(api, name)(ctx); left != "" || err != nil {
				return left, err
			}
		}
		return "", nil
	}
}

func pruneFlag() cli.Flag {
	return &cli.BoolFlag{Name: "prune", Usage: "after the rollouts, delete the services that the files have dropped"}
}

// findDropped finds the project's services that its files do not have any more. Those of inactive profiles stay.
func (p *composeProject) findDropped(c *cli.Context, api *client.Client, set *core.Set) error {
	services, err := servicesOf(c.Context, api, p.Conversion.Project)
	for _, svc := range services {
		isKnown := compose.FindDeclared(set, svc.Name) != nil || slices.Contains(p.Conversion.Inactive, svc.Name)
		if !isKnown && !svc.Deleting {
			p.dropped = append(p.dropped, svc.Name)
		}
	}

	if c.Bool("prune") {
		set.Drops = p.dropped
	}
	if len(p.dropped) > 0 && !ui.ForPrograms(c) {
		p.Say("%s %s\n", p.Style.Warn("!"), p.describeDropped(c))
	}
	return err
}

func (p *composeProject) describeDropped(c *cli.Context) string {
	if c.Bool("prune") {
		return "dropped from the files, and DELETED after the rollouts: " + english.And(p.dropped) + "; volumes stay"
	}
	return "dropped from the files, but running until you apply with -prune: " + english.And(p.dropped)
}

// prune deletes the services that a set has dropped. Its rollouts must have succeeded.
func (u commands) prune(c *cli.Context, api *client.Client, set *core.Set) error {
	if len(set.Drops) == 0 {
		return nil
	}

	for _, d := range set.Services {
		if err := u.endOldUse(c, api, d.Name, set.Drops); err != nil {
			return fmt.Errorf("prune %s: %w", strings.Join(set.Drops, ", "), err)
		}
	}
	a, err := deleteAll(c, api, set.Drops)
	if err != nil {
		return fmt.Errorf("prune %s: %w", strings.Join(set.Drops, ", "), err)
	}

	if err := closeSecrets(c, api, set); err != nil {
		return fmt.Errorf("remove the pruned services from their secrets: %w", err)
	}

	if err := follow.Until(u.UI, c, allDeleted(api, set.Drops)); err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("deleted %s\n", english.And(set.Drops))
	u.SayWarnings(a.Warnings)
	return nil
}

// closeSecrets takes the secrets of a set from its dropped services, which have needed them until their deletion.
func closeSecrets(c *cli.Context, api *client.Client, set *core.Set) error {
	isDropped := func(service string) bool { return slices.Contains(set.Drops, service) }
	narrowed := core.Set{Services: []core.Declared{}}
	for _, d := range set.Secrets {
		if kept := slices.DeleteFunc(slices.Clone(d.Services), isDropped); len(kept) < len(d.Services) {
			narrowed.Secrets = append(narrowed.Secrets, core.DeclaredSecret{Name: d.Name, Services: kept})
		}
	}
	if len(narrowed.Secrets) == 0 {
		return nil
	}

	_, err := api.Apply(c.Context, connect.Write(c), narrowed, nil)
	return err
}

// endOldUse waits until no old revision of a service can call the dropped ones. It retires a warm one that does.
func (u commands) endOldUse(c *cli.Context, api *client.Client, service string, dropped []string) error {
	return follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, service, 0)
		if err != nil {
			return "", err
		}
		if v.Rollout != nil && !v.Rollout.Rollout.Phase.Done() {
			return "waiting for rollout " + v.Rollout.Rollout.ID(), nil
		}

		if warm := v.Service.Previous; warm != 0 {
			revision, err := api.Revision(ctx, service, warm)
			if err != nil {
				return "", err
			}
			isDropped := func(to core.Call) bool { return slices.Contains(dropped, to.Service) }
			if slices.ContainsFunc(revision.Spec.Calls, isDropped) {
				_, err := api.Retire(ctx, connect.Write(c), service)
				return fmt.Sprintf("retiring revision %d of %s, which calls a dropped service", warm, service), err
			}
		}

		old, err := follow.Instances(ctx, api, service, func(i *core.Instance) bool {
			return i.Run == "" && i.Revision != v.Service.Active && i.Revision != v.Service.Previous
		})
		if len(old) > 0 {
			return "waiting for the old instances of " + service, err
		}
		return "", err
	})
}
