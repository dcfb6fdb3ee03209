// Package volumedir manages the volumes of services on one node, and their snapshots. Each volume and each snapshot is
// a directory. The agent calls the package, which does not use the store.
//
//	SERVICE/VOLUME/NUMBER              a volume; the number increases when a removed volume is created again
//	SERVICE/VOLUME/.restore-JOB        staging directory of a restore: see Switch and Dir.Restore
//	SERVICE/VOLUME/.mirror-NODE/SLOT   what this node sends to the copy on another node
//	SERVICE/VOLUME/.captures           the serial numbers of what it has sent, which reveal a reverted disk
//	SERVICE/VOLUME/.replica/SLOT       this node's copy of another node's volume
//	.replicas/SERVICE.json             says which slot of that copy is whole
//	.snapshots/SERVICE/SNAPSHOT/VOLUME the copy of a volume in a snapshot
//	.snapshots/SERVICE/.SNAPSHOT       a partial snapshot
//	.snapshots/SERVICE/SNAPSHOT/.note.json says why the node has set that data aside
//
// Beside it, in a directory whose name ends with .created, the node records which volumes it has created, and on which
// file systems it has found the sources of the others.
//
// A snapshot gets its final name when it is complete and synced to disk. On file systems with reflinks (btrfs, XFS),
// copies share blocks with the volume: they need almost no space and little time.
//
// Save copies in one pass. Refresh copies in several, while programs write. Each pass reads only the files that have
// changed since a Mark, so the programs must pause only for the last one.
package volumedir
