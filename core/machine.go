package core

import "time"

// KindMachine is the kind of Machine objects, by node name. Since LevelDelivery.
const KindMachine Kind = "machine"

// MachineBills replaces the driver's name in the ids of bills of materials of machines.
const MachineBills = "machine"

// Machine is the operating system that a node runs on, as the node reports it.
type Machine struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
	System string `json:"system,omitempty"` // "Debian GNU/Linux 12 (bookworm)"
	Kernel string `json:"kernel,omitempty"` // the running one: "6.1.0-31-amd64"
	// Architecture is that of the processor: "amd64". Empty: an older version.
	Architecture string `json:"architecture,omitempty"`
	// Restart has the reasons why the machine needs a restart; empty: it needs none.
	Restart []string `json:"restart,omitempty"`
	// Broken describes a problem of the installed packages, such as an interrupted installation.
	Broken string `json:"broken,omitempty"`
	// Packages is a digest of the installed packages and the running kernel. BillID(MachineBills, Packages) is the id of
	// their bill of materials. Empty: the node found no known package manager.
	Packages Digest `json:"packages,omitempty"`
	// Before is the previous value of Packages. A vulnerability that both have keeps the time since when it has been
	// known.
	Before Digest `json:"before,omitempty"`
	// Timeout is the timeout of the update command in the node's configuration; 0: there is no such command.
	Timeout Duration `json:"timeout,omitempty"`
	// Run is the newest run of that command.
	Run *MachineRun `json:"run,omitempty"`
}

// MachineRun is a run of the update command.
type MachineRun struct {
	Patch string    `json:"patch"` // the patch that it was run for
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // zero: it is running. The other fields of Machine are newer than this time
	// Restarted: the machine was restarted after the command had begun.
	Restarted bool `json:"restarted,omitempty"`
	// Failure describes why the command has failed; nil: it has not.
	Failure *Failure `json:"failure,omitempty"`
}

// Bill returns the id of the machine's bill of materials; empty: it cannot have one.
func (m *Machine) Bill() string {
	if m.Packages == "" {
		return ""
	}
	return BillID(MachineBills, m.Packages)
}
