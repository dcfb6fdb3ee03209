package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/keyfile"
)

// The files of membership in a node's data directory:
//
//	cluster.json          the Record
//	identity/             the files of package credentials
//	identity/ca.pem       the CA with its key, on voters
//	identity/ca.next.pem  the next CA, on the leader during a rotation
const (
	recordFile  = "cluster.json"
	identityDir = "identity"
	caFile      = "ca.pem"
	nextCAFile  = "ca.next.pem"
)

// IdentityDir returns the directory of a node's credentials.
func IdentityDir(dataDir string) string { return filepath.Join(dataDir, identityDir) }

// MembershipFiles returns the files and folders that make a data directory that of a member, as far as they exist.
func MembershipFiles(dataDir string) []string {
	return slices.DeleteFunc([]string{filepath.Join(dataDir, recordFile), IdentityDir(dataDir)}, func(path string) bool {
		_, err := os.Lstat(path)
		return err != nil
	})
}

// Phase is the phase of a node's membership.
type Phase string

// The phases of a node.
const (
	PhaseFounding  Phase = "founding"  // begins a cluster, with a new or an existing store
	PhaseMember    Phase = "member"    // is a member of the cluster
	PhaseRecovered Phase = "recovered" // has restored a snapshot, and must remove its other members
	PhaseLeft      Phase = "left"      // has left permanently; the directory cannot be used again
)

// Record is what a node must know about its membership before it can read its store.
type Record struct {
	Format int       `json:"format"`
	Phase  Phase     `json:"phase"`
	Node   string    `json:"node"`
	Name   string    `json:"name"` // of the cluster
	ID     string    `json:"id,omitempty"`
	Role   core.Role `json:"role,omitempty"`
	// Peers has the last known addresses of the members, by name. The store has newer ones once it has caught up.
	Peers map[string]string `json:"peers,omitempty"`
	// IPs has the last known IP of each host name among them.
	IPs map[string]netip.Addr `json:"ips,omitempty"`
}

// LoadRecord reads the record in a data directory; nil: there is none, so the node is not a member of a cluster.
func LoadRecord(dataDir string) (*Record, error) {
	path := filepath.Join(dataDir, recordFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	var r Record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "%s cannot be decoded: %w", path, err).
			WithHint("run `%s`, and start instard: it writes the file again from its store", aside.Move(path, "damaged"))
	}
	if r.Format != core.Format {
		return nil, core.Errorf(core.CodeUnsupported, "%s has format %d, this instard reads format %d",
			path, r.Format, core.Format).
			WithHint("run the version of instard that wrote it, or a newer one")
	}
	return &r, nil
}

// Save writes the record durably.
func (r *Record) Save(dataDir string) error {
	r.Format = core.Format
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return keyfile.Write(filepath.Join(dataDir, recordFile), append(data, '\n'), keyfile.Secret)
}

// Check compares the record with the node's name and the cluster's name in the configuration.
func (r *Record) Check(node, name string) error {
	if r.Phase == PhaseLeft {
		return core.Errorf(core.CodeConflict, "node %q has left the cluster %q permanently", r.Node, r.Name).
			WithHint("to use the machine again, join with %s", aside.NewDataDir)
	}
	if r.Node != node {
		return core.Errorf(core.CodeInvalid, "the data directory belongs to node %q, the configuration says %q",
			r.Node, node).
			WithHint("a node keeps its name: configure the name %q, or give the new node %s", r.Node, aside.NewDataDir)
	}
	if name != "" && r.Name != "" && r.Name != name {
		return core.Errorf(core.CodeInvalid, "the data directory belongs to cluster %q, the configuration says %q",
			r.Name, name).
			WithHint("give each cluster a directory of its own")
	}
	return nil
}

func (r *Record) clone() *Record {
	c := *r
	c.Peers = maps.Clone(r.Peers)
	return &c
}
