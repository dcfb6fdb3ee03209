package installed

import "context"

// CheckWorkloads returns an error if a binary refuses one of the workloads. It installs nothing.
func (m Machine) CheckWorkloads(ctx context.Context, path string, workloads []Block) error {
	m.Targets = []Block{}
	_, err := m.describe(ctx, path, Request{Source: path, Upgrade: true, Workloads: workloads})
	return err
}
