package docker

import (
	"context"

	"github.com/hashicorp/go-hclog"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/system"

	"github.com/instarhq/instar/sdk/kit/calls"
	"github.com/instarhq/instar/sdk/kit/shell"
)

// SetCrash sets a function that is called between the steps of Create and Destroy.
func SetCrash(f func(step string)) { crash = f }

// SetSELinuxSwitch sets the file that exists if SELinux is on, and returns the previous one.
func SetSELinuxSwitch(path string) (previous string) {
	previous, selinuxSwitch = selinuxSwitch, path
	return previous
}

// ContainerOf returns the container of an event, if it belongs to a cluster.
func ContainerOf(m events.Message, clusters ...string) string { return containerOf(m, clusters) }

// ContainerName returns the name of an instance's container.
func ContainerName(cluster, id string) string { return containerName(cluster, id) }

// Unlimited returns the limits that an engine cannot enforce.
func Unlimited(info *system.Info) map[string]string { return unlimited(info) }

// IsEntry reports whether an event is about a command that was executed in a container.
func IsEntry(m events.Message) bool { return isEntry(m) }

// RunDetached calls runDetached with a new target.
func RunDetached(ctx context.Context, work func() (int, error)) (int, error) {
	return runDetached(ctx,
		&target{logger: hclog.NewNullLogger(), Session: &shell.Session[*target]{Calls: calls.New()}}, work)
}

// FingerprintOf returns the initial fingerprint of a container's instance.
func FingerprintOf(c container.InspectResponse) (string, error) {
	e := definitionOf(c)
	return e.digest()
}

// ExplainCreate is explainCreate.
var ExplainCreate = explainCreate

// CheckLogOptions checks a service's options against those that a target allows.
func CheckLogOptions(allowed []string, options map[string]string) error {
	return targetConfig{AllowedLogOptions: allowed}.checkLogOptions(options)
}

// GatewayOf is gatewayOf.
var GatewayOf = gatewayOf
