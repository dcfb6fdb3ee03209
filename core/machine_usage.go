package core

// MachineUsage is how much of a node's machine is in use now, by instances and by anything else. It is never stored.
type MachineUsage struct {
	Node  string `json:"node"`
	Cores int    `json:"cores"`
	// CPU is the number of busy cores since the previous measurement; nil: this is the first one.
	CPU             *float64 `json:"cpu,omitempty"`
	Memory          uint64   `json:"memory"`           // bytes; 0: unknown
	MemoryAvailable uint64   `json:"memory_available"` // bytes that programs can get without swapping
	Disks           []Disk   `json:"disks"`
}

// Disk is a file system that a node uses.
type Disk struct {
	Path       string `json:"path"`             // the first directory of the node on it
	Size       uint64 `json:"size"`             // bytes
	Free       uint64 `json:"free"`             // bytes, without the reserve of root
	Inodes     uint64 `json:"inodes,omitempty"` // 0: no limit
	FreeInodes uint64 `json:"free_inodes,omitempty"`
}

// IsFull reports whether less than 64 MiB are free.
func (d *Disk) IsFull() bool { return d.Free < 64<<20 }

// IsNearlyFull reports whether less than a tenth is free.
func (d *Disk) IsNearlyFull() bool { return d.Free < d.Size/10 }

// LacksInodes reports whether less than a hundredth of the inodes is free.
func (d *Disk) LacksInodes() bool { return d.FreeInodes < d.Inodes/100 }
