package deploy

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// checkConfigPorts refuses a config with a port that the driver chooses, if the driver cannot write it into the file.
func checkConfigPorts(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for i := range s.spec.Mounts {
			m, driver := &s.spec.Mounts[i], s.spec.Compute.Driver
			if s.action != core.ActionScale && s.spec.HasChosenPort(m) && !driverCan(r, driver, sdk.CapExpandMounts) {
				return core.Errorf(core.CodeUnsupported, "service %q: the config %q contains a port without a number, and the compute driver %s cannot fill it in", s.name, m.Config, driver).
					WithObject(core.KindService, s.name).WithHint("set number in the port block")
			}
		}
	}
	return nil
}

func hasConfigValues(s *core.Spec) bool {
	return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return len(m.Values) > 0 })
}

// useOwnSecrets replaces the secrets in a config of a copy by those of the copy, if it has them.
func (c *copier) useOwnSecrets(m *core.Mount, config *core.Config) {
	for _, name := range m.Secrets() {
		own, exists := state.Secrets.Get(c.r, c.named(name))
		if !exists || !own.Removed.IsZero() {
			continue
		}
		parts := strings.Split(string(config.Data), "$${") // an escaped placeholder is text
		for i := range parts {
			parts[i] = strings.ReplaceAll(parts[i], core.SecretPlaceholder(name), core.SecretPlaceholder(own.Name))
		}
		config.Data = []byte(strings.Join(parts, "$${"))
		config.Digest = core.DigestBytes(config.Data)
		m.Values[slices.Index(m.Values, "secret."+name)] = "secret." + own.Name
	}
	slices.Sort(m.Values)
}
