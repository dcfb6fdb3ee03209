package compute

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/dustin/go-humanize"
	"libvirt.org/go/libvirtxml"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/plugins/libvirt/rootfs"
	"github.com/instarhq/instar/plugins/libvirt/seed"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The memory of a guest, in bytes.
const (
	defaultMemory = 512 << 20
	minMemory     = 32 << 20
)

// plan is a checked specification of an instance.
type plan struct {
	spec          sdk.InstanceSpec
	workload      workload
	image         image.Image
	seed          seed.Seed
	ports         map[string]int
	memory        int64
	dir, seedPath string
}

// Create returns as soon as ctx ends. A start of a domain goes on then, with the lock of the instance, because libvirt
// cannot cancel it, and a later Destroy must not overtake it.
func (t *target) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	var created sdk.Instance
	ended := make(chan error, 1)
	t.Calls.Go(func() {
		var err error
		created, err = t.createOnce(ctx, spec)
		ended <- err
	})
	select {
	case err := <-ended:
		return created, err
	case <-ctx.Done():
		return sdk.Instance{}, context.Cause(ctx)
	}
}

// createOnce defines a domain, starts it paused, records that, and lets it run. So a repeated call knows whether the
// guest may have run: if not, it begins again, and otherwise it continues.
func (t *target) createOnce(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	if err := statedir.CheckID(spec.ID); err != nil {
		return sdk.Instance{}, err
	}
	unlock, err := t.IDs.Lock(ctx, spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer unlock()
	defer t.changes.Add(1)
	if statedir.IsDestroyed(t.StateDir, spec.ID) {
		return sdk.Instance{}, sdk.Conflict("instance %s was destroyed, and cannot be created again", spec.ID)
	}
	m, err := t.find(ctx, spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	if m != nil && m.record.RevisionDigest != spec.RevisionDigest {
		return sdk.Instance{}, sdk.Conflict("instance %s exists with another revision", spec.ID)
	}
	if m == nil || !m.record.Started {
		m, err = t.startPaused(ctx, spec)
		if err != nil {
			return sdk.Instance{}, err
		}
	}
	if err := t.resume(ctx, m); err != nil {
		return sdk.Instance{}, err
	}
	return t.Inspect(ctx, spec.ID)
}

func (t *target) resume(ctx context.Context, m *machine) error {
	if m.state == libvirt.DomainPaused {
		err := t.call(ctx, changeTimeout, func(api *libvirt.Libvirt) error { return api.DomainResume(m.domain) })
		if err != nil && !hasCode(err, libvirt.ErrOperationInvalid) { // it runs already, or has ended
			return err
		}
	}

	err := t.awaitGuest(ctx, m)
	if sdk.CodeOf(err) == sdk.CodeInvalidConfig {
		return errors.Join(err, t.remove(ctx, m.record.ID))
	}
	return err
}

func (t *target) newPlan(spec sdk.InstanceSpec) (p *plan, err error) {
	p = &plan{
		spec: spec, ports: numberPorts(spec.Ports), memory: cmp.Or(spec.Resources.Memory, defaultMemory),
		dir: t.instanceDir(spec.ID), seedPath: t.seeds.Path(spec.ID, 0),
	}
	if err := sdk.Decode(workloadSchema, spec.Config, &p.workload); err != nil {
		return nil, err
	}
	if len(spec.Command) == 0 {
		spec.Command = p.workload.Command
	}
	var noImage error // faults of the declaration come first
	p.image, noImage = t.images.Open(spec.Artifact.Digest)
	p.seed, err = seed.New(spec, p.ports, p.workload.UserData, p.image.Process)
	if err != nil {
		return nil, err
	}
	p.workload.KernelArgs, err = sdk.Expand(p.workload.KernelArgs, p.ports, spec.ID)
	if err != nil {
		return nil, sdk.InvalidConfig("kernel_args", "%w", err)
	}
	if p.memory < minMemory {
		return nil, sdk.InvalidConfig("resources.memory", "a virtual machine needs at least %s", humanize.IBytes(minMemory))
	}
	if spec.Artifact == (sdk.Artifact{}) {
		return nil, sdk.InvalidConfig("artifact",
			`a virtual machine needs an image (example: artifact { source = "./web.qcow2" })`)
	}
	if noImage != nil {
		return nil, sdk.Unavailable(0, "%w", noImage) // the daemon fetches it again
	}

	if p.image.Process != nil {
		p.workload.KernelArgs = rootfs.KernelArgs(p.hasUserData()) + " " + p.workload.KernelArgs
		if p.workload.DiskSize != 0 {
			p.seed.GrowDisk()
		}
	}
	err = p.checkImage()
	return p, err
}

func (p *plan) hasUserData() bool { return strings.TrimSpace(p.workload.UserData) != "" }

func (p *plan) checkImage() error {
	switch w := p.workload; {
	case p.hasUserData() && p.image.Process != nil && !p.image.Process.HasCloudInit:
		return sdk.InvalidConfig("user_data", "the image has no cloud-init: install that package in the Dockerfile")
	case w.KernelArgs != "" && p.image.Kernel == "":
		return sdk.InvalidConfig("kernel_args",
			"the image has no separate kernel; the boot loader of its disk sets the arguments")
	case w.DiskSize != 0 && p.image.Disk == "":
		return sdk.InvalidConfig("disk_size", "the image has no disk")
	case w.DiskSize != 0 && int64(w.DiskSize) < p.image.DiskSize:
		return sdk.InvalidConfig("disk_size", "it is smaller than the disk of the image, which has %s",
			humanize.IBytes(uint64(p.image.DiskSize)))
	}
	return nil
}

// startPaused returns a new machine whose guest has not run yet. It replaces what an interrupted call has left.
func (t *target) startPaused(ctx context.Context, spec sdk.InstanceSpec) (m *machine, err error) {
	t.pruning.RLock()
	defer t.pruning.RUnlock()
	p, err := t.newPlan(spec)
	if err != nil {
		return nil, err
	}
	h, err := t.probeHost(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.remove(ctx, spec.ID); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	if err = cmp.Or(t.writeSeed(p, h), makePassable(p.dir)); err == nil {
		err = writeOverlay(ctx, p, h)
	}
	if err == nil {
		err = t.labelFiles(p)
	}
	if err == nil {
		err = t.call(ctx, changeTimeout, func(api *libvirt.Libvirt) (err error) {
			m, err = t.startDomain(api, p, h)
			return err
		})
	}
	if err != nil {
		_ = t.remove(ctx, spec.ID) // if it fails, the next Create or Destroy does it
		return nil, durable.Explain(err, t.home)
	}
	return m, nil
}

// writeSeed writes the seed to memory, because it may have secrets.
func (t *target) writeSeed(p *plan, h *host) error {
	if err := t.seeds.Write(p.spec.ID, h.uid, []inmemory.File{{Mode: 0o600, UID: h.uid, GID: h.gid}}); err != nil {
		return err
	}
	return p.seed.Write(p.seedPath)
}

// writeOverlay creates the file that takes the guest's changes of its disk.
func writeOverlay(ctx context.Context, p *plan, h *host) error {
	if p.image.Disk == "" {
		return nil
	}
	path, size := filepath.Join(p.dir, overlayFile), cmp.Or(int64(p.workload.DiskSize), p.image.DiskSize)
	// With -u, qemu-img does not open the image, which must not be parsed as root.
	output, err := exec.CommandContext(ctx, "qemu-img", "create", "-q", "-u", "-f", "qcow2", "-F", p.image.DiskFormat,
		"-b", p.image.Disk, path, strconv.FormatInt(size, 10)).CombinedOutput()
	if err != nil {
		return sdk.Unavailable(0, "create the disk with qemu-img: %w: %s", err, bytes.TrimSpace(output))
	}
	return errors.Join(os.Chmod(path, 0o600), os.Chown(path, h.uid, h.gid))
}

func (t *target) domainXML(p *plan, h *host) (string, error) {
	s := p.spec
	r := record{
		ID: s.ID, Cluster: s.Cluster, Generation: s.Generation, Service: s.Service, Revision: s.Revision,
		RevisionDigest: s.RevisionDigest,
		Created:        time.Now().UTC(), Node: t.node, Target: t.name, StateDir: t.StateDir, Dir: p.dir,
		Image: s.Artifact.Digest,
		Ports: p.ports, Addresses: map[string]string{},
		Reports: true, HasUnits: p.image.Process != nil, Awaits: p.neededStage(),
	}
	text, err := r.text()
	if err != nil {
		return "", err
	}
	d := t.defineDomain(p, h)
	d.Metadata = &libvirtxml.DomainMetadata{
		XML: fmt.Sprintf("<instar:instance xmlns:instar=%q>%s</instar:instance>", namespace, text),
	}
	return d.Marshal()
}

func (t *target) startDomain(api *libvirt.Libvirt, p *plan, h *host) (*machine, error) {
	text, err := t.domainXML(p, h)
	if err != nil {
		return nil, err
	}
	domain, err := api.DomainDefineXML(text)
	if err != nil {
		return nil, explainRefusal("define the virtual machine", err)
	}
	domain, err = api.DomainCreateWithFlags(domain, uint32(libvirt.DomainStartPaused))
	if err != nil {
		return nil, explainRefusal("start the virtual machine", err)
	}
	m, err := readMachine(api, domain)
	if m == nil {
		return nil, cmp.Or(err, errors.New("the domain was removed during its start"))
	}
	if t.config.isForwarding() {
		for name, number := range p.ports {
			m.record.Addresses[name], err = t.forwardPort(api, domain, number)
			if err != nil {
				return nil, err
			}
		}
	}
	m.record.Started, m.record.Boot, m.record.Hardware = true, domain.ID, hardwareOf(&m.definition)
	err = m.saveRecord(api)
	return m, err
}
