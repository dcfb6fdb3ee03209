// Package snapshot creates the files from which a cluster can be restored, stores them in a directory or a bucket, and
// reads them. Its loop takes the snapshots of schedules, and deletes old ones.
//
// A file is a tar archive with zstd compression, which has
//
//	manifest.json        core.Manifest
//	manifest.sig         a signed note over the manifest's SHA-256
//	checkpoint           the signed tree head of the audit log
//	state                the whole state, audit log included, as raftstore writes it
//	artifacts/DRIVER/…   what revisions in use run, if asked for
//
// in this order, so that a reader knows the next part and keeps nothing in memory. The manifest has the digests of all
// parts, and is signed. A file that is incomplete, changed, or followed by other data is refused.
//
// Files have names of the form CLUSTER-GENERATION-SEQ-TIME.instar. So a listing describes them, and pruning affects
// only files of one cluster.
package snapshot
