// Package judge checks whether the invariants of the design were fulfilled at every record of an audit log. It
// replays the committed changes, and is independent of the code of control plane and agents.
//
// Package load checks the responses to customers. Timeline connects both.
package judge
