// Package backup has what brings an earlier state back. Each part is a package with its commands, loop and routes:
//
//   - repository: backups of everything in a restic repository, and the restore of volumes from there.
//   - drill: the restore of such a backup in a sandbox, as a test.
//   - checkpoint: a named point of the log, and the return of all services to it. It needs no file.
//   - snapshot: a file with the whole state of the cluster. Operators and schedules save, verify and prune them.
//   - restore: the step that replaces the state by a snapshot. It freezes the cluster, and begins a recovery.
//   - recovery: the time after a restore, until the state and the running instances match. It ends the freeze.
//   - comeback: what the machine of a restored site lacks, and whether its services serve again.
//
// core/platform/snapshotfile is the format of the files, and core/platform/bucket stores them. During a recovery,
// agents compare their instances with the state (core/state/findings), and state.IsFrozen stops all changes.
package backup
