package docker

import (
	"errors"
	"fmt"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// engineMessages maps parts of the engine's error messages to the attribute that causes them, because the errors have
// no better structure. Only whole words match, because a service may be named tmpfs. Errors without an attribute may
// disappear after a retry.
var engineMessages = []struct{ text, attribute string }{
	{"port is already allocated", ""},
	{"address already in use", ""},
	{"connect connection refused", ""}, // a logging driver's server may start later
	{"connect no such file or directory", ""},
	{"cannot assign requested address", "address"},
	{"unable to find user", "user"},
	{"unable to find group", "user"},
	{"no matching entries in passwd", "user"},
	{"capdrop", "cap_drop"},
	{"capability", "cap_add"},
	{"log opt", "log_options"},
	{"failed to initialize logging driver", "log_options"}, // the driver exists, but refuses a value
	{"log driver", "log_driver"},
	{"logging driver", "log_driver"},
	{"logging plugin", "log_driver"},
	{"tmpfs", "tmpfs"},
	{"minimum memory limit", "resources.memory"},
	{"memory limit", "resources.memory"},
	{"range of cpus", "resources.cpu"},
	{"executable file not found", "command"},
	{"no command specified", "command"},
	{"argument list too long", "command"},
	{"exec format error", "artifact.source"},
	{"not a directory", "mount"},
	{"read-only file system", "mount"},
	{"permission denied", "command"},
	{"no such file or directory", "command"},
}

// explainCreate adds the attribute that has caused an error of create.
func explainCreate(err error) error {
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound:
		if explained := findAttribute(err); sdk.CodeOf(explained) == sdk.CodeInvalidConfig {
			return explained
		}
		// The image existed a moment ago, and networks are checked at the start.
		return sdk.Unavailable(retryAfter, "%w", err)
	case sdk.CodeInvalidConfig, sdk.CodeInternal:
		return findAttribute(err)
	}
	return err
}

// explainStart adds the attribute that has caused an error of start.
func explainStart(err error, networks []string) error {
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound:
		for n, name := range networks {
			if strings.Contains(err.Error(), "network "+name+" not found") {
				return explainNetwork(n, err)
			}
		}
		return sdk.Unavailable(retryAfter, "%w", err)
	case sdk.CodeInvalidConfig, sdk.CodeInternal:
		return findAttribute(err)
	}
	return err
}

func explainNetwork(n int, err error) error {
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound, sdk.CodeInvalidConfig, sdk.CodeInternal:
		return sdk.InvalidConfig(fmt.Sprintf("networks[%d]", n), "%w", err)
	}
	return err
}

// findAttribute adds the attribute that has caused an engine's error. It returns other errors unchanged.
func findAttribute(err error) error {
	var typed *sdk.Error
	if errors.As(err, &typed) && typed.Attribute != "" || ctxEnded(err) {
		return err
	}
	said := wordsOf(err.Error(), "")
	for _, b := range engineMessages {
		if !hasPhrase(said, []string{b.text}) {
			continue
		}
		if b.attribute == "" {
			return sdk.Unavailable(retryAfter, "%w", err)
		}
		return sdk.InvalidConfig(b.attribute, "%w", err)
	}
	return err
}
