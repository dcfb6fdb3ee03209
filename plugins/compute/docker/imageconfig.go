package docker

import (
	"context"
	"io"
	"path"
	"slices"

	"github.com/distribution/reference"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/network"
	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/blobs"
	"github.com/instarhq/instar/sdk/kit/registry"
)

var _ sdk.ImageDescriber = (*target)(nil)

// declaredConfig is the configuration of an image, with the HEALTHCHECK that Docker adds to that of OCI.
type declaredConfig = dockerspec.DockerOCIImageConfig

// DescribeImage implements sdk.ImageDescriber.
func (t *target) DescribeImage(ctx context.Context, a sdk.Artifact) (sdk.Image, error) {
	config, err := t.imageConfig(ctx, a)
	if err != nil {
		return sdk.Image{}, err
	}

	ports := map[network.IPProtocol][]int{}
	for exposed := range config.ExposedPorts {
		numbers, err := network.ParsePortRange(exposed)
		if err != nil {
			continue // nothing can listen there
		}
		for number := max(int(numbers.Start()), 1); number <= int(numbers.End()); number++ {
			ports[numbers.Proto()] = append(ports[numbers.Proto()], number)
		}
	}
	for protocol, numbers := range ports {
		slices.Sort(numbers)
		ports[protocol] = slices.Compact(numbers)
	}

	var volumes []string
	for dir := range config.Volumes {
		volumes = append(volumes, path.Join("/", dir))
	}

	image := sdk.Image{
		TCPPorts: ports[network.TCP], UDPPorts: ports[network.UDP], Volumes: slices.Compact(sorted(volumes)),
		Entrypoint: config.Entrypoint, Command: config.Cmd,
	}
	if h := config.Healthcheck; h != nil && len(h.Test) > 1 {
		image.Health = &sdk.ImageHealth{
			Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, Retries: h.Retries,
		}
	}
	return image, nil
}

// imageConfig reads the configuration of an image from the driver's copy, the engine, or else the registry.
func (t *target) imageConfig(ctx context.Context, a sdk.Artifact) (none declaredConfig, _ error) {
	if !digestRE.MatchString(a.Digest) {
		return none, sdk.InvalidConfig("artifact.digest", "%q is not pinned: Resolve does that", a.Digest)
	}
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return none, err
	}
	if d := digest.Digest(a.Digest); t.copies.Has(d) {
		return blobs.Config[declaredConfig](t.copies.Blobs(d), d, info.registries.platform)
	}

	s, err := parse(a.Source)
	if err != nil {
		return none, err
	}
	name, err := t.present(ctx, s, a.Digest)
	if sdk.CodeOf(err) == sdk.CodeNotFound && s.ref != nil {
		config, unread := fromAny(t.withMirrors(ctx, s.ref), func(name reference.Named) (declaredConfig, error) {
			return t.registryConfig(ctx, source{ref: name}, a.Digest)
		})
		if sdk.CodeOf(unread) != sdk.CodeUnavailable {
			return config, unread
		}
		// Only the engine may reach the image, for example through a mirror of Podman.
		name, err = t.fetch(ctx, a, nil)
		if err != nil {
			return none, unread
		}
	}
	if err != nil {
		return none, err
	}

	local, err := t.image(ctx, name)
	if err != nil || local.Config == nil {
		return none, err
	}
	return *local.Config, nil
}

func (t *target) registryConfig(ctx context.Context, s source, d string) (declaredConfig, error) {
	// Each plan asks, and Docker Hub counts each request as a pull.
	if known, ok := t.configs.Load(s.pinned(d)); ok {
		return known.(declaredConfig), nil
	}

	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	repository, platform, err := t.repository(ctx, s.ref, registry.Options{Once: true})
	if err != nil {
		return declaredConfig{}, err
	}

	config, err := blobs.Config[declaredConfig](func(blob digest.Digest, isManifest bool) (io.ReadCloser, error) {
		fetch := repository.Blobs().FetchReference
		if isManifest {
			fetch = repository.FetchReference
		}
		_, body, err := fetch(ctx, blob.String())
		return body, err
	}, digest.Digest(d), platform)
	if err != nil {
		return config, repository.Explain("the image "+s.pinned(d), err)
	}
	t.configs.Store(s.pinned(d), config)
	return config, nil
}
