// Package volumes has the commands, the loop and the routes for the volumes of services, their volume snapshots, and
// restores of those.
//
// The data is copied while no instance uses it, or after tasks of the service have prepared it for a copy. The loop
// decides when that is the case. Then the node of the volumes copies the data and reports the result in a VolumeStatus,
// which the loop reads and deletes. The loop also stops the instances that cannot leave a drained node, usually because
// of their volumes, if the drain asks for that.
//
// The same loop places the continuous copies of volumes (replicas.go), which core/node/volumes/replica fills, and starts
// services from them (failover.go).
//
// The rules that keep a service with its data are part of admission (core/deploy/admission_data.go).
// core/node/agent mounts and copies volumes, in the directories of core/platform/volumedir.
package volumes
