package driverhost

import (
	"context"
	"errors"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/internal/filters"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
)

// Packages core and sdk have separate types: core imports only the standard library, and a driver must not depend on
// core. This file converts them.

var codes = map[sdk.Code]core.Code{
	sdk.CodeNotFound: core.CodeNotFound, sdk.CodeConflict: core.CodeConflict, sdk.CodeUnavailable: core.CodeUnavailable,
	sdk.CodeInvalidConfig: core.CodeInvalid, sdk.CodeUnsupported: core.CodeUnsupported,
	sdk.CodeInternal: core.CodeInternal,
}

// Error converts the error of a driver's call. It returns nil and errors of core unchanged.
func Error(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := core.AsError(err); ok {
		return err
	}
	var e *sdk.Error
	if errors.As(err, &e) {
		code, ok := codes[e.Code]
		if !ok {
			code = core.CodeInternal
		}
		converted := core.Errorf(code, "%w", err)
		converted.RetryAfter = e.RetryAfter
		return converted
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return core.Errorf(core.CodeTimeout, "the driver did not answer in time: %w", err)
	case errors.Is(err, context.Canceled):
		return err
	}
	return core.Errorf(core.CodeInternal, "%w", err)
}

// Driver converts a description. protocol is the negotiated version.
func Driver(d sdk.Description, protocol int) (core.Driver, error) {
	return description.Driver(d, protocol)
}

// Artifact converts an artifact. The declared source does not have a derived one.
func Artifact(a core.Artifact) sdk.Artifact {
	if a.IsDerived() {
		return sdk.Artifact{Source: a.DerivedSource, Digest: string(a.Digest)}
	}
	return sdk.Artifact{Source: a.Source, Checksum: a.Checksum, Digest: string(a.Digest)}
}

// CoreArtifact converts the result of Resolve.
func CoreArtifact(a sdk.Artifact) core.Artifact {
	return core.Artifact{Source: a.Source, Checksum: a.Checksum, Digest: core.Digest(a.Digest)}
}

// InstanceSpec returns the argument of Create for an instance, its revision, and the mounted configs by digest.
func InstanceSpec(
	cluster string, generation uint64, i core.Instance, r core.Revision, configs map[core.Digest][]byte,
) (sdk.InstanceSpec, error) {
	spec := sdk.InstanceSpec{
		ID: i.ID, Cluster: cluster, Generation: generation, Service: i.Service,
		Revision: r.Number, RevisionDigest: string(r.Digest), Artifact: Artifact(r.Spec.Artifact),
		Config: r.Spec.Compute.Config, Env: r.Spec.Env,
		Project:   r.Spec.Project,
		Resources: sdk.Resources{CPU: r.Spec.Resources.CPU, Memory: r.Spec.Resources.Memory},
		Grace:     r.Spec.Grace.Std(),
	}
	strategy := r.Spec.Rollout.Strategy
	spec.Overlaps = !r.Spec.Single && strategy != "" && strategy != core.StrategyRecreate
	for _, c := range r.Spec.Health {
		spec.Checks = append(spec.Checks, sdk.HealthCheck{
			Type: string(c.Type), Port: c.Port, Path: c.Path, Headers: c.Headers, Status: c.Status,
			Interval: c.Interval.Std(), Timeout: c.Timeout.Std(), Failures: c.Failures,
		})
	}
	for _, p := range r.Spec.Ports {
		spec.Ports = append(spec.Ports, sdk.Port{Name: p.Name, Number: p.Number})
	}
	for _, m := range r.Spec.Mounts {
		data, ok := configs[m.Digest]
		if !ok {
			return spec, core.Errorf(core.CodeNotFound, "instance %s mounts config %s, which is not there",
				i.ID, core.ConfigID(m.Config, m.Digest)).
				WithObject(core.KindConfig, core.ConfigID(m.Config, m.Digest))
		}
		spec.Mounts = append(spec.Mounts, sdk.Mount{Path: m.Path, Data: data, Mode: m.Mode})
	}
	return spec, nil
}

// Route converts the desired state of a route.
func Route(r core.Route) sdk.Route {
	out := sdk.Route{
		ID: r.DataPlaneID(), Generation: r.Generation, Listen: r.Spec.Listen, Protocol: sdk.Protocol(r.Spec.Protocol),
		Host: r.Spec.Host, Path: r.Spec.Path, Drain: r.Spec.Drain.Std(), Config: r.Spec.Config,
		Filters: filters.ForDriver(r.Spec.Filters, r.Maintenance),
	}
	if r.Spec.TLS != nil {
		out.TLS = &sdk.TLS{CertificateFile: r.Spec.TLS.Certificate, KeyFile: r.Spec.TLS.Key}
	}
	if r.Sticky != nil {
		out.Sticky = &sdk.Sticky{Revision: r.Sticky.Revision, MaxAge: r.Sticky.MaxAge.Std()}
	}
	for _, p := range r.Pools {
		pool := sdk.Pool{Revision: p.Revision, Weight: p.Weight, Preview: p.Preview}
		for _, e := range p.Endpoints {
			pool.Endpoints = append(pool.Endpoints, sdk.Endpoint{ID: e.Instance, Address: e.Address})
		}
		out.Pools = append(out.Pools, pool)
	}
	return out
}
