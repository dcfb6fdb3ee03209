package docker

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// fillVolumes copies the image's files, with their owners, into empty volumes that instar has created. The engine does
// that only for its own volumes, so a container that never starts has the directories as such. The instance gets plain
// bind mounts: its data must not appear below the engine's directory, where a clean-up would delete it.
func (t *target) fillVolumes(ctx context.Context, p plan) error {
	if !p.cfg.FillVolumes {
		return nil
	}
	unlock, err := t.filling.Lock(ctx, "") // no instance may start with a shared volume that is half full
	if err != nil {
		return err
	}
	defer unlock()
	host := &container.HostConfig{NetworkMode: networkNone}
	for _, v := range p.volumes {
		if !v.Managed || !filepath.IsAbs(v.Source) || !isEmpty(v.Source) || v.ReadOnly {
			continue
		}
		if err := openToAll(v.Source); err != nil {
			return err
		}
		host.Mounts = append(host.Mounts, mount.Mount{
			Type: mount.TypeVolume, Target: v.Path,
			VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{
				Name: "local", Options: map[string]string{"type": "none", "o": "bind", "device": v.Source},
			}},
		})
	}
	if len(host.Mounts) == 0 {
		return nil
	}
	isPodman, err := t.isPodman(ctx)
	if err != nil {
		return err
	}
	if isPodman {
		t.logger.Warn("Podman cannot fill volumes, so they start empty", "instance", p.spec.ID)
		return nil
	}
	// It has the instance's name and labels, so the next Create removes it after a crash.
	p.body = client.ContainerCreateOptions{Name: p.body.Name, Config: p.body.Config, HostConfig: host}
	id, err := t.makeContainer(ctx, p)
	if err != nil {
		return err
	}
	return t.removeUnstarted(ctx, id)
}

// openToAll lets every user read a new volume, like one of the engine. If the image has the directory, the engine
// replaces the mode.
func openToAll(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || durable.Owner(dir) != os.Geteuid() {
		return err
	}
	return os.Chmod(dir, info.Mode()|0o055)
}

func isEmpty(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // only read
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
