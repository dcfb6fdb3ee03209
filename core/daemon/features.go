package daemon

import (
	"time"

	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
)

// analyses is what the analysis of rollouts needs of this node.
func (d *Daemon) analyses() analyses.Config {
	return analyses.Config{State: d.state, Measures: d.measures, Queries: d.queries, Now: time.Now, Logger: d.log}
}

func (d *Daemon) patching() patching.Feature {
	return patching.Feature{
		Node: d.cfg.Node, State: d.state, Engine: d.engine, Artifacts: d.artifacts, Advisories: d.advisories,
		SBOMs: &sbom.Importer{State: d.state, Documents: d.artifacts, Scanner: d.scanner, Now: d.clock.Now},
		Now:   d.clock.Now,
	}
}

func (d *Daemon) policies() policies.Feature {
	return policies.Feature{State: d.state, Engine: d.engine, History: d.store, Now: d.clock.Now}
}

func (d *Daemon) acme() acme.Feature {
	return acme.Feature{
		State: d.state, Engine: d.engine, Sealer: d.secrets, Authority: d.cfg.ACME, Version: d.cfg.Version,
		Now: d.clock.Now, Logger: d.log,
	}
}

func (d *Daemon) scaling() *scaling.Feature {
	return &scaling.Feature{
		State: d.state, Engine: d.engine, Measures: d.measures, Queries: d.queries, Now: d.clock.Now, Logger: d.log,
	}
}
