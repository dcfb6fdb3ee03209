// Package volumes is the leader's side of volumes: the commands, the loop and the routes for their snapshots, restores,
// moves, copies and failovers. DESIGN.md describes both sides. The loop also stops the instances that cannot leave a
// drained node, if the drain asks for that.
package volumes
