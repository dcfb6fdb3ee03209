package sdk

import (
	"context"
	"time"
)

// MaxHealthOutput is the most bytes of output that a HealthResult has.
const MaxHealthOutput = 4 << 10

// HealthCommander is an optional part of a Compute driver, declared as CapHealthCommand. With it, services can declare
// health "command".
type HealthCommander interface {
	// RunHealthCommand runs spec.Command in the running instance spec.ID, with the user, the files and the environment of
	// its program. spec has only ID, Command, Env and Secrets; the last two are those of Create, for drivers that do not
	// keep them. Command has the placeholders of Create. If it is empty, the check that the artifact declares runs,
	// such as the HEALTHCHECK of an image. The command is not drift.
	//
	// A command that fails, cannot start or exceeds timeout has a HealthResult. An error means that the health is unknown:
	// NotFound if the instance does not run, Unavailable if the backend is down. The daemon keeps its verdict then.
	RunHealthCommand(ctx context.Context, spec InstanceSpec, timeout time.Duration) (HealthResult, error)
}

// HealthResult is the result of a health command.
type HealthResult struct {
	Failure string // for people, such as "exited with status 1"; empty: the command has passed
	Output  string // the first MaxHealthOutput bytes of both streams
}

// HealthOutput collects the Output of a HealthResult. It discards what exceeds MaxHealthOutput.
type HealthOutput struct{ data []byte }

// Write implements io.Writer.
func (o *HealthOutput) Write(data []byte) (int, error) {
	o.data = append(o.data, data[:min(len(data), MaxHealthOutput-len(o.data))]...)
	return len(data), nil
}

// String returns what was kept.
func (o *HealthOutput) String() string { return string(o.data) }
