package state

import "github.com/instarhq/instar/core"

// ErrNoService is the error for a service that does not exist.
func ErrNoService(name string) error {
	return core.Errorf(core.CodeNotFound, "no service named %q", name).
		WithObject(core.KindService, name).WithHint("`instar service list` lists the services")
}

// ErrNoEnvironment is the error for an environment that does not exist.
func ErrNoEnvironment(name string) error {
	return core.Errorf(core.CodeNotFound, "no environment named %q", name).
		WithObject(core.KindEnvironment, name).WithHint("`instar environment list` lists the environments")
}
