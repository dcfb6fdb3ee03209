package core

import (
	"cmp"
	"slices"
)

// Owner returns the service to which the data belongs, if service declares the volume.
func (v *VolumeSpec) Owner(service string) string { return cmp.Or(v.From, service) }

// ID returns the id of the Volume with the data, if service declares the volume.
func (v *VolumeSpec) ID(service string) string { return VolumeID(v.Owner(service), v.Name) }

// IsManagedShared reports whether instar manages the directory, and several instances may use it at the same time.
func (v *VolumeSpec) IsManagedShared() bool { return v.Source == "" && v.Shared }

// SharesData reports whether a spec has a shared volume that instar manages. All its instances stop together when that
// volume is restored or moved.
func (s *Spec) SharesData() bool {
	return slices.ContainsFunc(s.Volumes, func(v VolumeSpec) bool { return v.IsManagedShared() })
}

// Volume returns the block with a name.
func (s *Spec) Volume(name string) (VolumeSpec, bool) {
	for _, v := range s.Volumes {
		if v.Name == name {
			return v, true
		}
	}
	return VolumeSpec{}, false
}

// ID is the id of the Volume.
func (n VolumeName) ID() string { return VolumeID(n.Service, n.Name) }

// Has reports whether a restore replaces a volume.
func (r *VolumeRestore) Has(volume string) bool { return slices.Contains(r.Volumes, volume) }

// IsActive reports whether the restore has begun and not ended. The zero VolumeRestore is not active.
func (r *VolumeRestore) IsActive() bool { return r.State != "" && !r.State.Over() }

// AwaitsFetch reports whether a restore in place does not have its data yet.
func (r *VolumeRestore) AwaitsFetch() bool { return r.InPlace != "" && r.Fetched == "" }

// SnapshotService returns the service to which the snapshot of a restore belongs.
func (r *VolumeRestore) SnapshotService() string { return cmp.Or(r.FromService, r.Service) }
