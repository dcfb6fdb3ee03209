package sdk

import "context"

// VolumeFinder is an optional part of a Compute driver, declared as CapFindVolumes. With it, instar neither uses nor
// copies data while a container that it does not manage can write there.
type VolumeFinder interface {
	// FindVolume changes nothing. It is NotFound if the data does not exist. If the writers cannot be read, it fails.
	FindVolume(ctx context.Context, query VolumeQuery) (FoundVolume, error)
}

// VolumeQuery names existing data.
type VolumeQuery struct {
	Source string // an absolute directory, or "engine:NAME"
	// Without Source, the data is what a container of this Compose project and service has at Path. That finds anonymous
	// volumes.
	Project, Service, Path string
}

// FoundVolume describes existing data.
type FoundVolume struct {
	Source string // that of the query, or the one that was found for it
	// Dir has the data on the driver's machine, and is without symbolic links. It is empty if no directory has it at all
	// times, as with a remote engine or a volume on NFS.
	Dir     string
	Writers []VolumeWriter // sorted by name
}

// VolumeWriter is a container that is no instance of the target, and can write to the data or a part of it.
type VolumeWriter struct {
	Name             string
	Project, Service string // of Compose; empty for other containers
	Running          bool   // if not, the engine will start it again by itself
	Hostname         string // that its program sees; may be empty
}
