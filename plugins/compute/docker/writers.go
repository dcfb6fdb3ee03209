package docker

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

var _ sdk.VolumeFinder = (*target)(nil)

// The labels of the containers of Compose.
const (
	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	composeOneOff  = "com.docker.compose.oneoff" // "True" for `compose run`
)

// FindVolume implements sdk.VolumeFinder.
func (t *target) FindVolume(ctx context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	others, err := t.foreignContainers(ctx)
	if err != nil {
		return sdk.FoundVolume{}, err
	}

	data := sdk.FoundVolume{Source: query.Source}
	if data.Source == "" {
		data.Source, err = mountedSource(others, query)
		if err != nil {
			return sdk.FoundVolume{}, err
		}
	}
	data.Dir, err = t.directoryOf(ctx, data.Source)
	if err != nil {
		return sdk.FoundVolume{}, err
	}

	for _, c := range others {
		writes, err := t.canWrite(ctx, c, data)
		if err != nil {
			return sdk.FoundVolume{}, err
		}
		if writes {
			data.Writers = append(data.Writers, sdk.VolumeWriter{
				Name: strings.TrimPrefix(c.Name, "/"), Running: isActive(c), Hostname: c.Config.Hostname,
				Project: c.Config.Labels[composeProject], Service: c.Config.Labels[composeService],
			})
		}
	}
	return data, nil
}

// foreignContainers returns the containers that are no instances of this target's clusters, sorted by name. It inspects
// each, because the engine's list lacks the restart policy, and Podman's also the sources of mounts.
func (t *target) foreignContainers(ctx context.Context) (others []found, _ error) {
	var list client.ContainerListResult
	err := t.engine.call(ctx, readTimeout, "list containers", func(ctx context.Context, api *client.Client) (err error) {
		list, err = api.ContainerList(ctx, client.ContainerListOptions{All: true})
		return err
	})
	if sdk.CodeOf(err) == sdk.CodeNotFound { // that would mean that there is no data
		return nil, sdk.Unavailable(retryAfter, "%v", err)
	}
	if err != nil {
		return nil, err
	}

	for _, listed := range list.Items {
		isInstance := len(listed.Names) > 0 && t.isOurs(listed.ID, listed.Names[0], listed.Labels)
		if isInstance && slices.Contains(t.clusters(), listed.Labels[labelCluster]) {
			continue
		}
		c, err := t.inspect(ctx, listed.ID)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			continue
		}
		if err != nil {
			return nil, err
		}
		others = append(others, c)
	}
	slices.SortFunc(others, func(a, b found) int { return strings.Compare(a.Name, b.Name) })
	return others, nil
}

// mountedSource returns the source of what the first container of a Compose service has at a path.
func mountedSource(containers []found, query sdk.VolumeQuery) (string, error) {
	for _, c := range containers {
		labels := c.Config.Labels
		isOfService := query.Project != "" && labels[composeProject] == query.Project &&
			labels[composeService] == query.Service
		if !isOfService || labels[composeOneOff] == "True" {
			continue
		}
		for _, m := range c.Mounts {
			if source := sourceOf(m); source != "" && path.Join("/", m.Destination) == path.Join("/", query.Path) {
				return source, nil
			}
		}
	}
	return "", sdk.NotFound("no container of service %q in the Compose project %q has a volume at %s",
		query.Service, query.Project, query.Path)
}

// sourceOf returns a mount as the source of a volume; empty if it keeps no data.
func sourceOf(m container.MountPoint) string {
	switch m.Type {
	case mount.TypeVolume:
		return engineVolume + m.Name
	case mount.TypeBind:
		return m.Source
	}
	return ""
}

// directoryOf returns sdk.FoundVolume.Dir of a source.
func (t *target) directoryOf(ctx context.Context, source string) (dir string, err error) {
	dir = source
	if name, isNamed := strings.CutPrefix(source, engineVolume); isNamed {
		dir, err = t.volumeDirectory(ctx, name)
		if err != nil || dir == "" {
			return "", err
		}
	}
	if !t.isLocal() {
		return "", nil
	}

	resolved, err := filepath.EvalSymlinks(dir)
	switch {
	case err == nil:
		return resolved, nil
	case errors.Is(err, fs.ErrNotExist) && dir == source:
		return "", sdk.NotFound("%s does not exist", dir)
	}
	return filepath.Clean(dir), nil // only root may enter the engine's directory
}

// volumeDirectory returns the directory of an engine's volume; empty if it is mounted only for containers.
func (t *target) volumeDirectory(ctx context.Context, name string) (dir string, err error) {
	err = t.engine.call(ctx, readTimeout, "inspect volume "+name, func(ctx context.Context, api *client.Client) error {
		result, err := api.VolumeInspect(ctx, name, client.VolumeInspectOptions{})
		v := result.Volume
		options := strings.Split(v.Options["o"], ",")
		switch {
		case err != nil:
			return err
		case v.Name != name: // Podman also finds the beginning of a name
			return sdk.NotFound("the engine has no volume named %q", name)
		case v.Driver != "local":
		case v.Options["device"] == "":
			dir = v.Mountpoint
		case slices.Contains(options, "bind"), slices.Contains(options, "rbind"):
			dir = v.Options["device"]
		}
		return nil
	})
	return dir, err
}

func isActive(c found) bool { return c.State.Running || c.State.Paused || c.State.Restarting }

// canWrite reports whether a container can write to data, now or after a restart of the engine.
func (t *target) canWrite(ctx context.Context, c found, data sdk.FoundVolume) (bool, error) {
	if !isActive(c) && !c.HostConfig.RestartPolicy.IsAlways() {
		return false, nil
	}

	for _, m := range c.Mounts {
		source := sourceOf(m)
		if !m.RW || source == "" {
			continue
		}
		dir, err := t.directoryOf(ctx, source)
		if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
			return false, err
		}
		if source == data.Source || nodefile.ContainsOnDisk(data.Dir, dir) || nodefile.ContainsOnDisk(dir, data.Dir) {
			return true, nil
		}
	}
	return false, nil
}
