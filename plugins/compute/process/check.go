package process

import (
	"context"
	"os"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.WorkloadChecker = (*target)(nil)

// CheckWorkload implements sdk.WorkloadChecker. It checks the configuration, the user and the ports as Create does, but
// not the files.
func (t *target) CheckWorkload(_ context.Context, spec sdk.InstanceSpec) error {
	var cfg workloadConfig
	if err := cfg.read(spec.Config, spec.Command); err != nil {
		return err
	}
	err := t.checkHosts(spec.Hosts)
	if err != nil {
		return err
	}
	settings := t.settings()
	if os.Geteuid() == 0 && cfg.User == "" && settings.User == "" { // chooseUser would reserve an id of this range
		first := settings.UIDRange.first
		return checkPorts(spec.Ports, &first)
	}
	uid, _, _, err := t.chooseUser(&sdk.InstanceSpec{}, cfg.User)
	if err != nil {
		return err
	}
	return checkPorts(spec.Ports, uid)
}
