package daemon

import (
	"time"

	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/feature/scaling"
)

// scaling provides this node's data for automatic scaling.
func (d *Daemon) scaling() scaling.Config {
	return scaling.Config{
		State: d.state, Measures: d.measures, Queries: d.queries, Verbs: d.operations, Now: d.clock.Now, Logger: d.log,
	}
}

// analyses is what the analysis of rollouts needs of this node.
func (d *Daemon) analyses() analyses.Config {
	return analyses.Config{State: d.state, Measures: d.measures, Queries: d.queries, Now: time.Now, Logger: d.log}
}

// scaler has the commands of automatic scaling.
type scaler struct {
	*deploy.Engine
	*scaling.Controller
}
