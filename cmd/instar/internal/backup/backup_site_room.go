package backup

import (
	"cmp"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// diskDemand is what the data of a site needs on one file system of this machine.
type diskDemand struct {
	dir         string
	device      uint64
	free, needs int64
	services    []string
}

// sayRoom names each disk that is too small for the data of the site, before the operator agrees to the restore. That
// is no refusal, because some services are better than none.
func (s *site) sayRoom() {
	config := s.equipment.config
	if config == nil || s.begun != "" { // this is another machine, or a part of the data is on the disks already
		return
	}

	for _, disk := range sumDemands(s.backup.Parts, filepath.Join(config.DataDir, "volumes")) {
		if disk.needs > disk.free {
			s.report.Warn("the data of %s needs %s, and %s are free below %s. A service whose data does not fit stays "+
				"down until you add room and repeat this command",
				english.Some(disk.services, 5), table.Size(disk.needs), table.Size(disk.free), disk.dir)
		}
	}
}

// sumDemands adds up some parts by the file systems to which they go. volumes is the directory of the managed ones.
func sumDemands(parts []core.BackupPart, volumes string) (disks []diskDemand) {
	counted := map[string]bool{} // services may share a source
	for _, part := range parts {
		dir := cmp.Or(part.Source, volumes)
		if part.Service == "" || counted[part.Source] || !filepath.IsAbs(dir) {
			continue
		}
		counted[part.Source] = part.Source != ""

		found, isKnown := findDisk(dir)
		if !isKnown {
			continue
		}
		i := slices.IndexFunc(disks, func(d diskDemand) bool { return d.device == found.device })
		if i < 0 {
			i, disks = len(disks), append(disks, found)
		}

		disks[i].needs += min(part.Bytes, cmp.Or(part.OnDisk, part.Bytes))
		if !slices.Contains(disks[i].services, part.Service) {
			disks[i].services = append(disks[i].services, part.Service)
		}
	}
	return disks
}

// findDisk returns the file system of a directory, which need not exist.
func findDisk(dir string) (_ diskDemand, isKnown bool) {
	for !exists(dir) && dir != "/" {
		dir = filepath.Dir(dir)
	}

	var file syscall.Stat_t
	var system syscall.Statfs_t
	if syscall.Stat(dir, &file) != nil || syscall.Statfs(dir, &system) != nil {
		return diskDemand{}, false
	}
	//nolint:unconvert // the types differ between systems
	return diskDemand{dir: dir, device: uint64(file.Dev), free: int64(system.Bavail) * int64(system.Bsize)}, true
}
