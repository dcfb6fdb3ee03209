package state

import "github.com/instarhq/instar/core"

// ReporterOf returns the node that reports the start and the end of a connection: that of the instance for a command,
// and that of the client for a forwarded port. It is empty if the instance is gone.
func ReporterOf(r Reader, run *core.TaskRun) string {
	if run.Exec == nil {
		return run.Attempt().Node
	}
	inst, _ := Instances.Get(r, run.Exec.Instance)
	return inst.Node
}
