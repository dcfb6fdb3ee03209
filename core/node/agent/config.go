package agent

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// fillConfigs replaces ports, secrets and the instance's id in its configs. It leaves a config to the driver only if
// that chooses one of its ports, so all other configs work with every driver.
func fillConfigs(spec *sdk.InstanceSpec, declared *core.Spec) error {
	ports := map[string]int{}
	for _, p := range declared.Ports {
		ports[p.Name] = p.Number
	}
	for i := range declared.Mounts {
		m, file := &declared.Mounts[i], &spec.Mounts[i]
		if !m.HasPlaceholders() {
			continue
		}
		file.Secret = len(m.Secrets()) > 0
		file.Expand = declared.HasChosenPort(m)
		if file.Expand {
			continue
		}
		text, err := sdk.ExpandSecrets(string(file.Data), ports, spec.ID, spec.Secrets)
		if err != nil {
			return fmt.Errorf("config %s: %w", m.Config, err)
		}
		file.Data = []byte(text)
	}
	return nil
}
