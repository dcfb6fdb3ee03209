package telemetry

import (
	"time"

	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

var (
	vulnerable = gauge("instar_vulnerabilities",
		"Vulnerabilities of what services run that are neither accepted nor excluded, by severity. From the leader only.",
		"severity")
	vulnerableExploited = gauge("instar_vulnerabilities_exploited",
		"Those of them that attackers are known to use. From the leader only.")
	vulnerableOverdue  = gauge("instar_vulnerabilities_overdue", "Those of them that are overdue. From the leader only.")
	vulnerableAccepted = gauge("instar_vulnerabilities_accepted",
		"Vulnerabilities that do not count because they were accepted. From the leader only.")
	vulnerableUnknown = gauge("instar_vulnerabilities_unknown_services",
		"Services that may have more vulnerabilities than are known: no bill of materials, or no advisories. From "+
			"the leader only.")
)

var (
	machineRestart = gauge("instar_machine_restart_needed",
		"1 if the machine of a node needs a restart. From the leader only.", "node")
	machineFailed = gauge("instar_machine_update_failed",
		"1 if the newest run of the command that brings the machine of a node up to date has failed. From the leader only.",
		"node")
)

// addMachines adds which machines need a restart, and which could not be updated.
func (o output) addMachines(view *state.View) {
	for name, m := range state.Machines.All(view) {
		o.addBool(machineRestart, len(m.Restart) > 0, name)
		o.addBool(machineFailed, m.Run != nil && m.Run.Failure != nil, name)
	}
}

// addVulnerabilities adds the number of vulnerabilities in everything that runs.
func (o output) addVulnerabilities(view *state.View, now time.Time) {
	counts := vulnerabilities.View(view, vulnerabilities.Filter{}, now).Counts
	for severity, n := range counts.Severities {
		o.add(vulnerable, float64(n), string(severity))
	}
	o.add(vulnerableExploited, float64(counts.Exploited))
	o.add(vulnerableOverdue, float64(counts.Overdue))
	o.add(vulnerableAccepted, float64(counts.Accepted))
	o.add(vulnerableUnknown, float64(counts.Unknown))
}
