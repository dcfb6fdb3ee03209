package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// findBlankPasswords learns which variables with the name of a password have a value neither in the files nor in the
// cluster. They are empty, as under Compose.
func (p *composeProject) findBlankPasswords(ctx context.Context, api *client.Client) error {
	isBlank := map[string]bool{}
	for _, secret := range p.Conversion.Secrets {
		if secret.Unset == "" {
			continue
		}

		known, err := api.Secret(ctx, secret.Name)
		if err != nil && !core.IsNotFound(err) && core.CodeOf(err) != core.CodeDenied { // the plan checks the rights
			return err
		}
		isEmpty := err == nil && known.Secret.Value == 0
		if before, isSeen := isBlank[secret.Unset]; before || !isSeen {
			isBlank[secret.Unset] = core.IsNotFound(err) || isEmpty
		}
	}

	maps.DeleteFunc(isBlank, func(_ string, is bool) bool { return !is })
	p.Options.Blank = slices.Sorted(maps.Keys(isBlank))
	return nil
}

// findFailingChecks learns which containers of Compose fail their healthcheck, on the engine of this machine. Compose
// lets clients reach them anyway.
func (p *composeProject) findFailingChecks(ctx context.Context) {
	isNew := func(name string) bool { return p.Options.Existing[name].Compute.Driver == "" }
	if slices.ContainsFunc(p.Conversion.Services, isNew) &&
		strings.Contains(string(p.Conversion.HCL), `health "command"`) {
		p.Options.Failing = build.FindFailingChecks(ctx, p.Conversion.ComposeName)
	}
}
