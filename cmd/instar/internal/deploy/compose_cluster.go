package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// read returns the set of a project for a cluster. It converts the files several times: the earlier sets tell which
// images, services and volumes to ask about.
func (p *composeProject) read(c *cli.Context, schemas spec.Schemas, uploads *uploader) (core.Set, error) {
	api := uploads.api
	draft, err := p.evaluate(c, schemas, passDraft)
	if err != nil {
		return draft, err
	}

	if err := uploads.buildAll(c, &draft, p.result.Builds); err != nil {
		return draft, err
	}
	if c.Bool("upload") {
		if err := uploads.uploadAll(c.Context, &draft); err != nil {
			return draft, err
		}
	}
	err = uploads.request(c.Context, &draft, false, func() error { return p.readImages(c.Context, api, &draft) })
	if err != nil {
		p.sayNotes(c) // one may name the cause
		return draft, err
	}
	if err := p.readExisting(c.Context, api); err != nil {
		return draft, err
	}
	if err := p.findBlankPasswords(c.Context, api); err != nil {
		return draft, err
	}
	p.findFailingChecks(c.Context)
	if err := p.readHostnames(c, api, schemas); err != nil {
		return draft, err
	}

	set, err := p.evaluate(c, schemas, passLast)
	if err != nil {
		return set, err
	}
	for _, d := range draft.Services {
		if final := findDeclared(&set, d.Name); final != nil {
			final.Spec.Artifact, final.Upload, final.Built = d.Spec.Artifact, d.Upload, d.Built
		}
	}

	p.keepReleaseMarks(&set)
	if err := p.findDropped(c, api, &set); err != nil {
		return set, err
	}
	err = keepSecretUsers(c.Context, api, &set)
	return set, err
}

// validate is read for a command that uploads nothing, and that works without a daemon.
func (p *composeProject) validate(c *cli.Context, schemas spec.Schemas) (core.Set, error) {
	draft, err := p.evaluate(c, schemas, passDraft)
	if err != nil {
		return draft, err
	}

	const unread = "EXPOSE and VOLUME of the images are not known"
	api, err := connect.Client(c)
	if err != nil || schemas == nil {
		p.tell(c, unread+" without a daemon")
	} else if err := cmp.Or(p.readExisting(c.Context, api), p.readImages(c.Context, api, &draft)); err != nil {
		p.tell(c, unread+": "+err.Error())
	}
	return p.evaluate(c, schemas, passLast)
}

func findDeclared(set *core.Set, service string) *core.Declared {
	i := slices.IndexFunc(set.Services, func(d core.Declared) bool { return d.Name == service })
	if i < 0 {
		return nil
	}
	return &set.Services[i]
}

// readImages learns what the images declare. One that cannot be read may have a VOLUME, whose data would be lost (I16).
func (p *composeProject) readImages(ctx context.Context, api *client.Client, draft *core.Set) error {
	images, err := api.DescribeImages(ctx, *draft)
	if err != nil {
		return err
	}

	p.options.Images = map[string]core.Image{}
	for _, d := range draft.Services {
		if why := images[d.Name].Unknown; why != "" {
			return ui.Failed("service %q: it is unknown whether %s keeps data in a VOLUME: %s",
				d.Name, d.Spec.Artifact.Source, why).WithHint("try again, or send this machine's image with -upload")
		}
		p.options.Images[d.Name] = withoutTmpfs(images[d.Name], d.Spec.Compute)
	}
	return nil
}

// readExisting learns what the cluster calls the volumes and routes of the project's services.
func (p *composeProject) readExisting(ctx context.Context, api *client.Client) error {
	volumes, err := connect.All(ctx, api.Volumes, client.List{})
	if err != nil {
		return err
	}
	slices.SortStableFunc(volumes, func(a, b core.VolumeView) int { return b.Volume.Created.Compare(a.Volume.Created) })

	p.options.Existing = map[string]core.Spec{}
	for _, service := range p.result.Services {
		had, err := desiredSpec(ctx, api, service)
		if err != nil {
			return err
		}
		if had.Project != "" && had.Project != p.result.Project {
			return ui.Failed("service %q belongs to the project %s", service, had.Project).WithHint("choose another -name")
		}

		had.Volumes = slices.DeleteFunc(had.Volumes, func(v core.VolumeSpec) bool {
			isStored := func(stored core.VolumeView) bool { return stored.Volume.ID() == v.ID(service) }
			return v.Source == "" && !slices.ContainsFunc(volumes, isStored) // it was renamed or removed
		})
		for _, v := range volumes { // also those that a deleted service has left
			if vol := v.Volume; vol.Service == service {
				had.Volumes = append(had.Volumes, core.VolumeSpec{Name: vol.Name, Path: vol.Path, Source: vol.Source})
			}
		}
		p.options.Existing[service] = had
	}
	return nil
}

// readHostnames learns the host names that single services must keep.
func (p *composeProject) readHostnames(c *cli.Context, api *client.Client, schemas spec.Schemas) error {
	set, err := p.evaluate(c, schemas, passUnnamed)
	if err != nil || len(p.result.Unnamed) == 0 {
		return err
	}

	var unnamed core.Set
	for _, name := range p.result.Unnamed {
		d := findDeclared(&set, name)
		unnamed.Services = append(unnamed.Services, core.Declared{Name: name, Adopt: d.Adopt, Spec: core.Spec{
			Artifact: d.Spec.Artifact, Compute: core.Compute{Driver: d.Spec.Compute.Driver, Target: d.Spec.Compute.Target},
			Project: d.Spec.Project, Volumes: d.Spec.Volumes, Constraints: d.Spec.Constraints,
		}})
	}
	p.options.Hostnames, err = api.FindHostnames(c.Context, unnamed)
	if core.IsNotFound(err) {
		return ui.Failed("this instard is too old for the compose files of this client: %v", err).
			WithHint("upgrade the nodes first, or use the client of their version")
	}
	return err
}

// desiredSpec returns an empty spec for a service that has no desired revision.
func desiredSpec(ctx context.Context, api *client.Client, service string) (core.Spec, error) {
	v, err := api.Service(ctx, service, 0)
	if core.IsNotFound(err) {
		return core.Spec{}, nil
	}
	if err != nil || v.Service.Revision == 0 || v.Service.Deleting {
		return core.Spec{}, err
	}

	revision, err := api.Revision(ctx, service, v.Service.Revision)
	return revision.Spec, err
}

// keepSecretUsers leaves a secret open to the services outside of a set that use it, such as dropped ones.
func keepSecretUsers(ctx context.Context, api *client.Client, set *core.Set) error {
	for i := range set.Secrets {
		d := &set.Secrets[i]
		known, err := api.Secret(ctx, d.Name)
		if err != nil && !core.IsNotFound(err) && core.CodeOf(err) != core.CodeDenied { // the plan checks the rights
			return err
		}

		for _, user := range usersOfSecret(&known) {
			if findDeclared(set, user) == nil && slices.Contains(known.Secret.Services, user) {
				d.Services = slices.Compact(slices.Sorted(slices.Values(append(d.Services, user))))
			}
		}
	}
	return nil
}

// usersOfSecret returns the services of the revisions that use a secret.
func usersOfSecret(s *core.SecretView) (services []string) {
	for _, revision := range s.UsedBy {
		service, _, _ := strings.Cut(revision, "/")
		services = append(services, service)
	}
	return services
}

// explainRefusal adds to a plan's refusal all that the nodes must allow, so that one restart of instard is enough.
func (p *composeProject) explainRefusal(c *cli.Context, refusal error) {
	if core.CodeOf(refusal) != core.CodeInvalid || p.result.NodeConfig == "" {
		return
	}

	p.tell(c, "if a node does not allow something, here is all that the project needs; "+setting.Advice)
	for line := range strings.SplitSeq(p.result.NodeConfig, "\n") {
		p.tell(c, "  "+line)
	}
}

// addWarnings adds to a plan what only the client knows.
func (p *composeProject) addWarnings(c *cli.Context, set *core.Set, plan *core.Plan) {
	given := slices.Sorted(maps.Keys(p.options.Variables))
	for i := range plan.Services {
		sp, d := &plan.Services[i], findDeclared(set, plan.Services[i].Service)
		if d == nil {
			continue
		}
		sp.Warnings = append(sp.Warnings, warnOfNewPasswords(d, plan)...)

		getsOtherImage := slices.ContainsFunc(sp.Diff, func(diff core.Diff) bool {
			return diff.Path == "artifact.source" && diff.Old != ""
		})
		switch {
		case getsOtherImage && len(given) > 0:
			sp.Warnings = append(sp.Warnings, fmt.Sprintf("-var %s holds only for this command, and an apply without it "+
				"returns to the image of the files; to keep a value, put it in .env", english.And(given)))
		case getsOtherImage && sp.To < sp.From:
			sp.Warnings = append(sp.Warnings, fmt.Sprintf("this is a DOWNGRADE to the image of revision %d; if revision %d "+
				"was applied with -var, put that value in .env", sp.To, sp.From))
		}
	}

	if len(p.dropped) > 0 && ui.ForPrograms(c) && len(plan.Services) > 0 {
		plan.Services[0].Warnings = append(plan.Services[0].Warnings, p.describeDropped(c))
	}
}

// warnOfNewPasswords names the secrets of a service with data that get another value.
func warnOfNewPasswords(d *core.Declared, plan *core.Plan) (warnings []string) {
	if !slices.ContainsFunc(d.Spec.Volumes, func(v core.VolumeSpec) bool { return !v.ReadOnly }) {
		return nil
	}

	for _, s := range plan.Secrets {
		isReplaced := slices.ContainsFunc(s.Diff, func(diff core.Diff) bool { return diff.Path == "value" && diff.Old != "" })
		if isReplaced && slices.Contains(s.Services, d.Name) {
			warnings = append(warnings, fmt.Sprintf("secret %s gets a new value, but a database keeps its old password in its "+
				"data; change it there, too, with `instar exec %s`", s.Secret, d.Name))
		}
	}
	return warnings
}
