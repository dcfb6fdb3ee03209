package compose

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Project is a project whose compose files stay the source of its services. The client and the leader convert it in
// the same passes, so a project keeps its services and its data when it goes from one to the other:
//
//  1. Draft tells which images, services and volumes to ask about. ReadImages and ReadExisting follow.
//  2. Unnamed tells which services need a host name. ReadHostnames follows.
//  3. Last gives the set.
type Project struct {
	Options    Options
	Overlay    string  // empty: it has none
	Conversion *Result // the latest one
}

// Pass is one conversion of the files.
type Pass int

// The passes, in their order.
const (
	Draft   Pass = iota // before the images are known, so it is right only about artifacts and driver settings
	Unnamed             // before the host names are known
	Last
)

// Cluster answers what the files of a project do not say.
type Cluster interface {
	DescribeImages(ctx context.Context, set core.Set) (map[string]core.Image, error)
	FindHostnames(ctx context.Context, set core.Set) (map[string]string, error)
	// AllVolumes returns the stored volumes, also those of deleted services.
	AllVolumes(ctx context.Context) ([]core.Volume, error)
	// DesiredSpec returns an empty spec for a service that has no desired revision.
	DesiredSpec(ctx context.Context, service string) (core.Spec, error)
	// SecretUsers returns the services that may have a secret, and whose revisions use it.
	SecretUsers(ctx context.Context, secret string) ([]string, error)
}

// Convert converts the files, and returns the values for the variables of the declaration.
func (p *Project) Convert(ctx context.Context) (variables map[string]string, err error) {
	p.Conversion, err = Import(ctx, p.Options)
	if err != nil {
		return nil, err
	}
	variables = maps.Clone(p.Options.Variables)
	maps.DeleteFunc(variables, func(name, _ string) bool { return p.Conversion.UsesVariable(name) })
	return variables, nil
}

func (p *Project) convertedName() string { return p.Options.Files[0] + " (converted)" }

// Load parses the latest conversion with the overlay.
func (p *Project) Load(pass Pass) (sources *spec.Sources, diags hcl.Diagnostics) {
	if checkout := p.Options.checkout(); checkout != nil {
		sources, diags = spec.LoadRepositoryText(forDeclarations{checkout}, p.convertedName(), p.Conversion.HCL)
	} else {
		sources, diags = spec.LoadText(p.convertedName(), p.Conversion.HCL)
	}
	if p.Overlay == "" {
		return sources, diags
	}
	options := spec.OverlayOptions{Inactive: p.Conversion.Inactive, OnlyArtifacts: pass == Draft}
	return sources, diags.Extend(sources.Overlay(p.Overlay, options))
}

// NoteDraft learns the ports that the overlay publishes.
func (p *Project) NoteDraft(draft *core.Set) {
	p.Options.Published = map[string][]string{}
	for _, d := range draft.Services {
		p.Options.Published[d.Name] = dockerSettingsOf(d.Spec.Compute).Publish
	}
}

// dockerSettings are the settings of the driver on which a conversion depends.
type dockerSettings struct {
	Publish          []string
	Tmpfs            map[string]string
	MountPermissions map[string]string `json:"mount_permissions"`
}

func dockerSettingsOf(compute core.Compute) (settings dockerSettings) {
	_ = json.Unmarshal(compute.Config, &settings) // the driver's schema has checked it
	return settings
}

func mountPermissions(compute core.Compute) map[string]string {
	return dockerSettingsOf(compute).MountPermissions
}

// UnknownImageError says that an image cannot be read. It may have a VOLUME, whose data would be lost (I16).
type UnknownImageError struct{ Service, Source, Cause string }

func (e *UnknownImageError) Error() string {
	return fmt.Sprintf("service %q: it is unknown whether %s keeps data in a VOLUME: %s", e.Service, e.Source, e.Cause)
}

// ReadImages learns what the images of a draft declare.
func (p *Project) ReadImages(ctx context.Context, cluster Cluster, draft *core.Set) error {
	images, err := cluster.DescribeImages(ctx, *draft)
	if err != nil {
		return err
	}

	p.Options.Images = map[string]core.Image{}
	for _, d := range draft.Services {
		image := images[d.Name]
		if image.Unknown != "" {
			return &UnknownImageError{Service: d.Name, Source: d.Spec.Artifact.Source, Cause: image.Unknown}
		}

		// The overlay may have put a tmpfs in the place of a volume.
		image.Volumes = slices.Clone(image.Volumes)
		for dir := range dockerSettingsOf(d.Spec.Compute).Tmpfs {
			image.Volumes = slices.DeleteFunc(image.Volumes, func(v string) bool { return v == path.Clean(dir) })
		}
		p.Options.Images[d.Name] = image
	}
	return nil
}

// OtherProjectError says that the name of a service is taken.
type OtherProjectError struct{ Service, Project string }

func (e *OtherProjectError) Error() string {
	return fmt.Sprintf("service %q belongs to the project %s", e.Service, e.Project)
}

// ReadExisting learns what the cluster calls the volumes and routes of the project's services.
func (p *Project) ReadExisting(ctx context.Context, cluster Cluster) error {
	volumes, err := cluster.AllVolumes(ctx)
	if err != nil {
		return err
	}
	slices.SortStableFunc(volumes, func(a, b core.Volume) int { return b.Created.Compare(a.Created) })

	p.Options.Existing = map[string]core.Spec{}
	for _, service := range p.Conversion.Services {
		had, err := cluster.DesiredSpec(ctx, service)
		if err != nil {
			return err
		}
		if had.Project != "" && had.Project != p.Conversion.Project {
			return &OtherProjectError{Service: service, Project: had.Project}
		}

		had.Volumes = slices.DeleteFunc(slices.Clone(had.Volumes), func(v core.VolumeSpec) bool {
			isStored := func(stored core.Volume) bool { return stored.ID() == v.ID(service) }
			return v.Source == "" && !slices.ContainsFunc(volumes, isStored) // it was renamed or removed
		})
		for _, v := range volumes { // also those that a deleted service has left
			if v.Service == service {
				had.Volumes = append(had.Volumes, core.VolumeSpec{Name: v.Name, Path: v.Path, Source: v.Source})
			}
		}
		p.Options.Existing[service] = had
	}
	return nil
}

// ReadHostnames learns the host names that single services must keep. set is that of the pass Unnamed.
func (p *Project) ReadHostnames(ctx context.Context, cluster Cluster, set *core.Set) (err error) {
	if len(p.Conversion.Unnamed) == 0 {
		return nil
	}

	var unnamed core.Set
	for _, name := range p.Conversion.Unnamed {
		d := FindDeclared(set, name)
		unnamed.Services = append(unnamed.Services, core.Declared{Name: name, Adopt: d.Adopt, Spec: core.Spec{
			Artifact: d.Spec.Artifact, Compute: core.Compute{Driver: d.Spec.Compute.Driver, Target: d.Spec.Compute.Target},
			Project: d.Spec.Project, Volumes: d.Spec.Volumes, Constraints: d.Spec.Constraints,
		}})
	}
	p.Options.Hostnames, err = cluster.FindHostnames(ctx, unnamed)
	return err
}

// KeepSecretUsers leaves a secret open to the services outside of a set that use it, such as dropped ones.
func KeepSecretUsers(ctx context.Context, cluster Cluster, set *core.Set) error {
	for i := range set.Secrets {
		d := &set.Secrets[i]
		users, err := cluster.SecretUsers(ctx, d.Name)
		if err != nil {
			return err
		}
		for _, user := range users {
			if FindDeclared(set, user) == nil {
				d.Services = sortedSet(append(d.Services, user))
			}
		}
	}
	return nil
}

// FindDeclared returns a service of a set, or nil.
func FindDeclared(set *core.Set, service string) *core.Declared {
	i := slices.IndexFunc(set.Services, func(d core.Declared) bool { return d.Name == service })
	if i < 0 {
		return nil
	}
	return &set.Services[i]
}

// Locate returns the place in the compose files from which a part of the converted text comes, as "compose.yaml:7".
// It returns nothing for a range of another file, and for what belongs to no service.
func (p *Project) Locate(at *hcl.Range) string {
	if at == nil || at.Filename != p.convertedName() {
		return ""
	}

	// The text is formatted, so only the header of a top-level block begins in the first column with a word.
	var service string
	var isBuild bool
	lines := strings.Split(string(p.Conversion.HCL), "\n")
	for _, line := range lines[:min(at.Start.Line, len(lines))] {
		if rest, is := strings.CutPrefix(line, `service "`); is {
			service, _, _ = strings.Cut(rest, `"`)
		}
		isBuild = strings.HasPrefix(strings.TrimSpace(line), "build {")
	}
	if isBuild {
		return p.Conversion.placeOfBuild[service]
	}
	return p.Conversion.placeOfService[service]
}
