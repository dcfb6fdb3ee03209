package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
)

// declaration names files of instar, and what is declared there. It is the same for services and policies.
type declaration struct {
	Name      types.String `tfsdk:"name"`
	Files     types.List   `tfsdk:"files"`
	Variables types.Map    `tfsdk:"variables"`
}

// load parses the declared files, and more.
func (d *declaration) load(ctx context.Context, more ...string) (*spec.Sources, map[string]string, error) {
	var files []string
	variables := map[string]string{}
	problems := d.Files.ElementsAs(ctx, &files, false)
	if !d.Variables.IsNull() {
		problems.Append(d.Variables.ElementsAs(ctx, &variables, false)...)
	}
	if problems.HasError() {
		return nil, nil, fmt.Errorf("%s: %s", problems[0].Summary(), problems[0].Detail())
	}
	for _, file := range files {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, core.Errorf(core.CodeNotFound, "%s does not exist", file)
		}
	}
	sources, diags := spec.Load(append(files, more...))
	return sources, variables, explain(sources, diags)
}

// explain returns errors of declarations with file, line and caret.
func explain(sources *spec.Sources, diags hcl.Diagnostics) error {
	if !diags.HasErrors() {
		return nil
	}
	return errors.New(format(sources, diags))
}

func format(sources *spec.Sources, diags hcl.Diagnostics) string {
	var text strings.Builder
	_ = spec.Format(&text, diags, sources.Files(), false, 100) // a Builder does not fail
	return strings.TrimSpace(text.String())
}

// loadWithConfigs parses the declared files, and a config block for each element of configs.
func (d *declaration) loadWithConfigs(
	ctx context.Context, configs types.Map,
) (*spec.Sources, map[string]string, error) {
	if len(configs.Elements()) == 0 {
		return d.load(ctx)
	}
	var contents map[string]string
	if configs.ElementsAs(ctx, &contents, false).HasError() {
		return nil, nil, errors.New("configs: the content of a config must not be null")
	}
	var text []byte
	for name, content := range contents {
		text = fmt.Appendf(text, "config %q {\n  data_base64 = %q\n}\n",
			name, base64.StdEncoding.EncodeToString([]byte(content)))
	}
	f, err := os.CreateTemp("", "configs-*.hcl")
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = os.Remove(f.Name()) }() // it has been read by then
	_, err = f.Write(text)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, nil, err
	}
	return d.load(ctx, f.Name())
}

// service evaluates the declaration of one service, with the configs that it mounts. It also returns warnings.
func (d *declaration) service(ctx context.Context, api *client.Client, configs types.Map) (core.Set, []string, error) {
	sources, variables, err := d.loadWithConfigs(ctx, configs)
	if err != nil {
		return core.Set{}, nil, err
	}
	published, err := readPages(ctx, api.Drivers)
	if err != nil {
		return core.Set{}, nil, err
	}
	all, diags := sources.Evaluate(spec.Options{Variables: variables, Schemas: drivers(published)})
	if err := explain(sources, diags); err != nil {
		return core.Set{}, nil, err
	}
	for i := range all.Services {
		if e := all.Services[i].Spec.Ensemble; e != nil && e.Name == d.Name.ValueString() {
			return core.Set{}, nil, fmt.Errorf("%q is an ensemble, and a resource has one service; use `instar apply`", e.Name)
		}
		if s := &all.Services[i]; s.Build != nil && s.Name == d.Name.ValueString() {
			return core.Set{}, nil, fmt.Errorf(
				"%q has a build block, and the provider builds nothing; use `instar apply`", s.Name)
		}
	}
	at := slices.IndexFunc(all.Services, func(s core.Declared) bool { return s.Name == d.Name.ValueString() })
	if at < 0 {
		return core.Set{}, nil, fmt.Errorf("the files do not declare a service %q", d.Name.ValueString())
	}
	for _, secret := range all.Secrets {
		if secret.From != nil && slices.Contains(secret.Services, d.Name.ValueString()) {
			return core.Set{}, nil, fmt.Errorf(
				"the files give the secret %q a value; remove that, and set it with the resource instar_secret", secret.Name)
		}
	}
	one := core.Set{Services: all.Services[at : at+1]}
	for _, config := range all.Configs {
		if slices.ContainsFunc(one.Services[0].Spec.Mounts, func(m core.Mount) bool { return m.Config == config.Name }) {
			one.Configs = append(one.Configs, config)
		}
	}
	var warnings []string
	if len(diags) > 0 {
		warnings = append(warnings, format(sources, diags))
	}
	for _, a := range all.Addresses {
		warnings = append(warnings, fmt.Sprintf("Terraform does not apply the address %q. Use `instar apply`.", a.Name))
	}
	for _, e := range all.Environments {
		if slices.Contains(e.Services, d.Name.ValueString()) {
			warnings = append(warnings,
				fmt.Sprintf("Terraform applies each service alone, and not the environment %q. To switch its "+
					"services together, use `instar apply`.", e.Name))
		}
	}
	return one, warnings, nil
}

// policy evaluates the declaration of one policy.
func (d *declaration) policy(ctx context.Context) ([]core.DeclaredPolicy, error) {
	sources, variables, err := d.load(ctx)
	if err != nil {
		return nil, err
	}
	all, diags := sources.Policies(spec.Options{Variables: variables})
	if err := explain(sources, diags); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(p core.DeclaredPolicy) bool { return p.Name != d.Name.ValueString() })
	if len(all) != 1 {
		return nil, fmt.Errorf("the files do not declare a policy %q", d.Name.ValueString())
	}
	return all, nil
}

// drivers finds the descriptions that the cluster has published.
type drivers []core.DriverView

// Driver implements spec.Schemas.
func (d drivers) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	for i := range d {
		if d[i].Driver.Kind == kind && d[i].Driver.Name == name {
			return d[i].Driver, true
		}
	}
	return core.Driver{}, false
}

// readPages returns all items of a list.
func readPages[T any](ctx context.Context, read func(context.Context, client.List) (core.Page[T], error)) ([]T, error) {
	var all []T
	for list := (client.List{Limit: 1000}); ; {
		page, err := read(ctx, list)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Items...)
		if page.Next == "" {
			return all, nil
		}
		list.Cursor = page.Next
	}
}
