package compute

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

const (
	namePrefix = "instar-"
	// namespace is the XML namespace of the record in a domain's metadata.
	namespace = "https://github.com/instarhq/instar/libvirt/1"
)

// record is what the driver stores in the metadata of a domain, as JSON. It has no environment and no secrets.
type record struct {
	ID             string            `json:"id"`
	Cluster        string            `json:"cluster"`
	Generation     uint64            `json:"generation"`
	Service        string            `json:"service"`
	Revision       int               `json:"revision"`
	RevisionDigest string            `json:"revision_digest"`
	Created        time.Time         `json:"created"`
	Node           string            `json:"node"`
	Target         string            `json:"target"`
	StateDir       string            `json:"state_dir"`
	Dir            string            `json:"dir"`
	Image          string            `json:"image"`
	Ports          map[string]int    `json:"ports"` // in the guest
	Addresses      map[string]string `json:"addresses"`
	Hardware       hardware          `json:"hardware"`
	// Started is set just before the guest runs its first instruction. From then on the domain is never started again.
	Started bool `json:"started"`
	// Boot is libvirt's number of the running domain. It changes if the domain is stopped and started by hand.
	Boot int32 `json:"boot"`
	// Reports is false for a guest of an older driver, which has no port for its stages.
	Reports bool `json:"reports,omitempty"`
	// HasUnits is set if the driver has made the disk, which then runs the scripts of the seed.
	HasUnits bool `json:"has_units,omitempty"`
	// Awaits is the stage that the guest must still report before the instance counts as running.
	Awaits stage `json:"awaits,omitempty"`
}

// needsAddress reports whether the instance has ports whose addresses are unknown.
func (r *record) needsAddress() bool { return len(r.Addresses) < len(r.Ports) }

func (r *record) isCreating() bool { return !r.Started || r.needsAddress() || r.Awaits != stageNone }

// text returns the record as the content of an XML element.
func (r *record) text() (string, error) {
	data, err := json.Marshal(r) // it escapes <, > and &
	return string(data), err
}

// machine is a domain that a driver has created.
type machine struct {
	domain     libvirt.Domain
	definition libvirtxml.Domain
	record     record
	state      libvirt.DomainState
	reason     int32 // its type depends on the state
	// isOutOfSpace is set if the driver has ended the machine because its storage was full.
	isOutOfSpace bool
}

// domainName returns the name of an instance's domain. libvirt refuses a second domain with the same name.
func domainName(cluster, id string) string { return namePrefix + id + "-" + shortHash(cluster) }

// readMachine returns nil if the domain no longer exists or has no record.
func readMachine(api *libvirt.Libvirt, domain libvirt.Domain) (*machine, error) {
	// The definition is read first: a domain that has not started yet would otherwise seem to have exited.
	text, err := api.DomainGetXMLDesc(domain, 0)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	state, reason, err := api.DomainGetState(domain, 0)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	m := &machine{domain: domain, state: libvirt.DomainState(state), reason: reason}
	if err := m.definition.Unmarshal(text); err != nil {
		return nil, fmt.Errorf("read domain %s: %w", domain.Name, err)
	}
	if m.definition.Metadata == nil {
		return nil, nil
	}
	var metadata struct {
		Record []byte `xml:"https://github.com/instarhq/instar/libvirt/1 instance"`
	}
	err = xml.Unmarshal([]byte("<metadata>"+m.definition.Metadata.XML+"</metadata>"), &metadata)
	if err == nil && len(metadata.Record) > 0 {
		err = json.Unmarshal(metadata.Record, &m.record)
	}
	if err != nil {
		return nil, fmt.Errorf("the metadata of domain %s is damaged; remove the domain with virsh: %w", domain.Name, err)
	}
	if domain.Name != domainName(m.record.Cluster, m.record.ID) {
		return nil, nil // such as a copy by virt-clone
	}
	return m, nil
}

func ignoreMissing(err error) error {
	if libvirt.IsNotFound(err) {
		return nil
	}
	return err
}

func (m *machine) saveRecord(api *libvirt.Libvirt) error {
	text, err := m.record.text()
	if err != nil {
		return err
	}
	return api.DomainSetMetadata(m.domain, int32(libvirt.DomainMetadataElement),
		libvirt.OptString{"<instance>" + text + "</instance>"},
		libvirt.OptString{"instar"}, libvirt.OptString{namespace}, libvirt.DomainAffectLive|libvirt.DomainAffectConfig)
}

// isOwn reports whether this target has created a machine. The node may have a new name, or a new data directory.
func (t *target) isOwn(m *machine) bool {
	return m != nil && m.record.Target == t.name && (m.record.Node == t.node || m.record.StateDir == t.StateDir)
}

// find returns the machine of an instance, or nil.
func (t *target) find(ctx context.Context, id string) (found *machine, err error) {
	if !statedir.IsID(id) {
		return nil, nil
	}
	err = t.call(ctx, readTimeout, func(api *libvirt.Libvirt) error {
		for _, cluster := range t.clusters {
			var m *machine
			domain, err := api.DomainLookupByName(domainName(cluster, id))
			if err == nil {
				m, err = readMachine(api, domain)
			}
			if ignoreMissing(err) != nil {
				return err
			}
			if t.isOwn(m) {
				t.endIfStorageFull(api, m)
				found = m
			}
		}
		return nil
	})
	return found, err
}

// require is like find, but a missing instance is NotFound.
func (t *target) require(ctx context.Context, id string) (*machine, error) {
	m, err := t.find(ctx, id)
	if err == nil && m == nil {
		err = sdk.NotFound("no instance named %q", id)
	}
	return m, err
}

// listDomains returns the domains that are named like instances, in the order of their names.
func listDomains(api *libvirt.Libvirt) ([]libvirt.Domain, error) {
	domains, _, err := api.ConnectListAllDomains(1, 0)
	domains = slices.DeleteFunc(domains, func(d libvirt.Domain) bool { return !strings.HasPrefix(d.Name, namePrefix) })
	slices.SortFunc(domains, func(a, b libvirt.Domain) int { return strings.Compare(a.Name, b.Name) })
	return domains, err
}

// listAll returns the target's machines of all clusters.
func (t *target) listAll(ctx context.Context) (all []*machine, err error) {
	err = t.call(ctx, readTimeout, func(api *libvirt.Libvirt) error {
		domains, err := listDomains(api)
		for _, domain := range domains {
			m, err := readMachine(api, domain)
			if err != nil {
				return err
			}
			if t.isOwn(m) {
				t.endIfStorageFull(api, m)
				all = append(all, m)
			}
		}
		return err
	})
	return all, err
}

func (t *target) list(ctx context.Context, clusters ...string) ([]sdk.Instance, error) {
	all, err := t.listAll(ctx)
	if err != nil {
		return nil, err
	}
	var instances []sdk.Instance
	var table processTable
	for _, m := range all {
		if slices.Contains(clusters, m.record.Cluster) {
			instances = append(instances, m.instance(&table))
		}
	}
	return instances, nil
}

// Inspect implements shell.Target.
func (t *target) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	m, err := t.require(ctx, id)
	if err != nil {
		return sdk.Instance{}, err
	}
	return m.instance(new(processTable)), nil
}

func (m *machine) hasExited() bool {
	return m.record.Started && (m.state == libvirt.DomainShutoff || m.state == libvirt.DomainCrashed)
}

func (m *machine) instance(table *processTable) sdk.Instance {
	r := &m.record
	i := sdk.Instance{
		ID: r.ID, Cluster: r.Cluster, Generation: r.Generation, Service: r.Service, Revision: r.Revision,
		RevisionDigest: r.RevisionDigest, Created: r.Created, Addresses: r.Addresses, Drift: &sdk.Drift{},
	}
	switch {
	case m.hasExited():
		i.State, i.Exit = sdk.StateExited, m.exit()
	case r.isCreating():
		i.State, i.WaitsFor = sdk.StateCreating, m.waitsFor()
	default:
		i.State, i.Drift.Changes = sdk.StateRunning, m.drift()
		processes := table.of(m)
		i.Cgroup = processes.cgroup
		for _, dir := range processes.unserved() {
			i.Drift.Changes, i.Drift.Urgent = append(i.Drift.Changes, "the virtiofsd for "+dir+" has ended"), true
		}
		if bridge := m.lostBridge(); bridge != "" {
			i.Drift.Changes, i.Drift.Urgent = append(i.Drift.Changes, "it is disconnected from the bridge "+bridge), true
		}
	}
	i.Fingerprint = m.fingerprint(i.Drift.Changes)
	return i
}

// exit says how a machine has ended. The guest reports the status of its command.
func (m *machine) exit() *sdk.Exit {
	path := filepath.Join(m.record.Dir, statusFile)
	text, _ := os.ReadFile(path) // without it the status is unknown
	if status, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 8); err == nil {
		return &sdk.Exit{Code: int(status), Message: fmt.Sprintf("exited with status %d", status)}
	}
	if m.isOutOfSpace {
		storage := filepath.Join(m.record.Dir, "../../..")
		return &sdk.Exit{Code: -1, Message: "the guest could not write to its disk, because " + storage + " was full"}
	}

	message := "the virtual machine has stopped"
	switch libvirt.DomainShutoffReason(m.reason) {
	case libvirt.DomainShutoffShutdown:
		message = "the guest has powered off, rebooted or failed to boot" + lastConsoleLine(m.record.Dir)
	case libvirt.DomainShutoffDestroyed, libvirt.DomainShutoffSaved:
		message = "the virtual machine was stopped through libvirt"
	case libvirt.DomainShutoffCrashed, libvirt.DomainShutoffFailed:
		message = "QEMU has crashed or was killed: see /var/log/libvirt/qemu/" + m.domain.Name + ".log"
	}
	return &sdk.Exit{Code: -1, Message: message}
}
