package docker

import (
	"context"
	"maps"

	"github.com/moby/moby/api/types/container"
)

// jsonFile is Docker's default log driver. Without max-size, it keeps all output until the disk is full.
const jsonFile = "json-file"

// k8sFile is Podman's name for its log file. It accepts jsonFile, too, and shows that name.
const k8sFile = "k8s-file"

// makeWithLimitedLogs creates a container, and limits its logs if neither the service, the target nor the engine does.
//
// The engine shows the log options of its daemon.json only in a container that it has created. So the first container
// is created twice, and the target remembers the answer until it reconnects.
func (t *target) makeWithLimitedLogs(ctx context.Context, p plan) (string, error) {
	asked := p.body.HostConfig.LogConfig
	mayBeJSON := asked.Type == "" || asked.Type == jsonFile || asked.Type == k8sFile
	if !mayBeJSON || asked.Config["max-size"] != "" {
		return t.makePublished(ctx, p)
	}

	if _, isKnown := t.unlimitedLogs.Load(asked.Type); !isKnown {
		id, err := t.makePublished(ctx, p)
		if err != nil {
			return "", err
		}
		if isUnlimited, err := t.hasUnlimitedLogs(ctx, id); err != nil || !isUnlimited {
			return id, err
		}
		if err := t.removeUnstarted(ctx, id); err != nil {
			return "", err
		}
		t.unlimitedLogs.Store(asked.Type, true)
	}

	isPodman, err := t.isPodman(ctx)
	if err != nil {
		return "", err
	}
	options := map[string]string{"max-size": "20m", "max-file": "5"} // the defaults of Docker's log driver "local"
	if isPodman {
		options = map[string]string{"max-size": "100m"} // it has one file, which it empties at the limit
	}
	maps.Copy(options, asked.Config)
	p.body.HostConfig.LogConfig = container.LogConfig{Type: jsonFile, Config: options}
	return t.makePublished(ctx, p)
}

// hasUnlimitedLogs is also true for a limit in Podman's containers.conf, which its API does not show.
func (t *target) hasUnlimitedLogs(ctx context.Context, id string) (bool, error) {
	c, err := t.inspect(ctx, id)
	if err != nil {
		return false, err
	}
	logs := c.HostConfig.LogConfig
	return logs.Type == jsonFile && logs.Config["max-size"] == "", nil
}
