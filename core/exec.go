package core

// ExecTask is the task name of commands in serving instances. It is not valid for a declared task. Since level 11.
const ExecTask = "@exec"

// PermissionExec allows commands in serving instances: a deployer for the services of the token, an operator for all.
// An administrator always may.
const PermissionExec Permission = "exec"

// Exec describes a command in a serving instance.
type Exec struct {
	Command  []string `json:"command"`
	Instance string   `json:"instance,omitempty"` // empty: one that serves
	User     string   `json:"user,omitempty"`     // empty: that of the instance's program
	Terminal bool     `json:"terminal,omitempty"`
}

// ExecInput is the next input of such a command.
type ExecInput struct {
	TerminalInput
	End bool `json:"end,omitempty"` // the input is complete
}

// ExecOutput is the next output of such a command. The last one has Exit or Error.
type ExecOutput struct {
	Stdout []byte `json:"stdout,omitempty"`
	Stderr []byte `json:"stderr,omitempty"`
	Exit   *Exit  `json:"exit,omitempty"`
	Error  string `json:"error,omitempty"` // why the result is unknown
	// Warnings come with Exit. They say that the instance has drifted, or could not be checked.
	Warnings []string `json:"warnings,omitempty"`
}
