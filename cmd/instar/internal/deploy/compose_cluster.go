package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// read returns the set of a project for a cluster. It converts the files several times: the earlier sets tell which
// images, services and volumes to ask about.
func (p *composeProject) read(c *cli.Context, schemas spec.Schemas, uploads *uploader) (core.Set, error) {
	api := uploads.api
	draft, err := p.evaluate(c, schemas, compose.Draft)
	if err != nil {
		return draft, err
	}

	if err := uploads.buildAll(c, &draft, p.Conversion.Builds); err != nil {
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

	set, err := p.evaluate(c, schemas, compose.Last)
	if err != nil {
		return set, err
	}
	for _, d := range draft.Services {
		if final := compose.FindDeclared(&set, d.Name); final != nil {
			final.Spec.Artifact, final.Upload, final.Built = d.Spec.Artifact, d.Upload, d.Built
		}
	}

	p.KeepReleaseMarks(&set)
	if err := p.findDropped(c, api, &set); err != nil {
		return set, err
	}
	err = compose.KeepSecretUsers(c.Context, composeCluster{api}, &set)
	return set, err
}

// validate is read for a command that uploads nothing, and that works without a daemon.
func (p *composeProject) validate(c *cli.Context, schemas spec.Schemas) (core.Set, error) {
	draft, err := p.evaluate(c, schemas, compose.Draft)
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
	return p.evaluate(c, schemas, compose.Last)
}

// readImages is ReadImages with the client's remedy.
func (p *composeProject) readImages(ctx context.Context, api *client.Client, draft *core.Set) error {
	err := p.ReadImages(ctx, composeCluster{api}, draft)
	if _, is := errors.AsType[*compose.UnknownImageError](err); is {
		return ui.Failed("%v", err).WithHint("try again, or send this machine's image with -upload")
	}
	return err
}

// readExisting is ReadExisting with the client's remedy.
func (p *composeProject) readExisting(ctx context.Context, api *client.Client) error {
	err := p.ReadExisting(ctx, composeCluster{api})
	if _, is := errors.AsType[*compose.OtherProjectError](err); is {
		return ui.Failed("%v", err).WithHint("choose another -name")
	}
	return err
}

// readHostnames learns the host names that single services must keep.
func (p *composeProject) readHostnames(c *cli.Context, api *client.Client, schemas spec.Schemas) error {
	set, err := p.evaluate(c, schemas, compose.Unnamed)
	if err != nil {
		return err
	}
	err = p.ReadHostnames(c.Context, composeCluster{api}, &set)
	if core.IsNotFound(err) {
		return ui.Failed("this instard is too old for the compose files of this client: %v", err).
			WithHint("upgrade the nodes first, or use the client of their version")
	}
	return err
}

// composeCluster implements compose.Cluster with the API.
type composeCluster struct{ *client.Client }

func (api composeCluster) AllVolumes(ctx context.Context) (volumes []core.Volume, _ error) {
	views, err := connect.All(ctx, api.Volumes, client.List{})
	for _, v := range views {
		volumes = append(volumes, v.Volume)
	}
	return volumes, err
}

func (api composeCluster) DesiredSpec(ctx context.Context, service string) (core.Spec, error) {
	return desiredSpec(ctx, api.Client, service)
}

func (api composeCluster) SecretUsers(ctx context.Context, secret string) ([]string, error) {
	known, err := api.Secret(ctx, secret)
	if err != nil && !core.IsNotFound(err) && core.CodeOf(err) != core.CodeDenied { // the plan checks the rights
		return nil, err
	}
	isClosed := func(user string) bool { return !slices.Contains(known.Secret.Services, user) }
	return slices.DeleteFunc(usersOfSecret(&known), isClosed), nil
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
	if core.CodeOf(refusal) != core.CodeInvalid || p.Conversion.NodeConfig == "" {
		return
	}

	p.tell(c, "if a node does not allow something, here is all that the project needs; "+setting.Advice)
	for line := range strings.SplitSeq(p.Conversion.NodeConfig, "\n") {
		p.tell(c, "  "+line)
	}
}

// addWarnings adds to a plan what only the client knows.
func (p *composeProject) addWarnings(c *cli.Context, set *core.Set, plan *core.Plan) {
	given := slices.Sorted(maps.Keys(p.Options.Variables))
	for i := range plan.Services {
		sp, d := &plan.Services[i], compose.FindDeclared(set, plan.Services[i].Service)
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
