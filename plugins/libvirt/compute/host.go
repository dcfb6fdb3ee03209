package compute

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const healthEvery = 2 * time.Second

// storageAttribute of the health names a directory whose free space the daemon watches.
const storageAttribute = "storage.dir"

// firmwareBudget is the CPU time in which the firmware of a machine without disks must give up. Emulation needs a tenth
// of it. Some nested hypervisors offer a KVM that needs much more, and in which Linux never starts. CPU time, unlike a
// timeout, does not depend on the load of the node.
const firmwareBudget = 2 * time.Second

// host has what the driver has found out about libvirt and its machine.
type host struct {
	uid, gid   int    // of QEMU
	withoutKVM string // the reason; empty if guests use KVM
	capacity   sdk.Resources
}

func (h *host) domainType() string {
	if h.withoutKVM == "" {
		return "kvm"
	}
	return "qemu"
}

// probeHost examines the host, once for each configuration.
func (t *target) probeHost(ctx context.Context) (*host, error) {
	unlock, err := t.probing.Lock(ctx, "")
	if err != nil {
		return nil, err
	}
	defer unlock()
	if h := t.host.Load(); h != nil {
		return h, nil
	}
	var h host
	err = t.call(ctx, readTimeout, func(api *libvirt.Libvirt) (err error) {
		h, err = readHost(api)
		if err != nil {
			return err
		}
		switch {
		case t.config.Accelerator == "emulation":
			h.withoutKVM = "the target's configuration"
		case t.config.Accelerator == "kvm" && h.withoutKVM != "":
			return sdk.Unavailable(0, `accelerator is "kvm", but %s`, h.withoutKVM)
		case t.config.Accelerator == "auto" && h.withoutKVM == "":
			h.withoutKVM, err = tryFirmware(ctx, api, "kvm", firmwareBudget)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := os.Chown(t.home, -1, h.gid); err != nil {
		return nil, sdk.Unavailable(0, "cannot give QEMU access to the storage (instard must run as root): %w", err)
	}
	t.host.Store(&h)
	return &h, nil
}

func readHost(api *libvirt.Libvirt) (host, error) {
	h := host{uid: -1, gid: -1, withoutKVM: "libvirt offers no KVM for x86-64: check /dev/kvm and its permissions"}
	text, err := api.ConnectGetCapabilities()
	if err != nil {
		return h, err
	}
	var caps libvirtxml.Caps
	if err := caps.Unmarshal(text); err != nil {
		return h, err
	}
	types := map[string]bool{}
	for _, guest := range caps.Guests {
		for _, domain := range guest.Arch.Domains {
			if guest.Arch.Name == architecture {
				types[domain.Type] = true
			}
		}
	}
	if len(types) == 0 {
		return h, errors.New("QEMU for x86-64 is not installed (Debian: qemu-system-x86)")
	}
	if types["kvm"] {
		h.withoutKVM = ""
	}
	for _, model := range caps.Host.SecModel {
		if model.Name == "dac" && len(model.Labels) > 0 {
			if _, err := fmt.Sscanf(model.Labels[0].Value, "%d:%d", &h.uid, &h.gid); err != nil {
				return h, fmt.Errorf("read QEMU's user from %q: %w", model.Labels[0].Value, err)
			}
		}
	}
	_, kib, cpus, _, _, _, _, _, err := api.NodeGetInfo()
	h.capacity = sdk.Resources{CPU: int64(cpus) * 1000, Memory: int64(kib) << 10}
	return h, err
}

// tryFirmware starts a machine without disks, whose firmware ends it at once. It returns the problem if that fails.
func tryFirmware(
	ctx context.Context, api *libvirt.Libvirt, domainType string, budget time.Duration,
) (problem string, err error) {
	definition := baseDomain("probe-instar-"+strings.ToLower(rand.Text()), domainType, minMemory)
	text, err := definition.Marshal()
	if err != nil {
		return "", err
	}
	// It ends with the connection. It starts paused, because the start would fail if it ended too soon.
	domain, err := api.DomainCreateXML(text, libvirt.DomainStartAutodestroy|libvirt.DomainStartPaused)
	if err == nil {
		err = api.DomainResume(domain)
	}
	if isAnswer(err) {
		return fmt.Sprintf("a test machine does not start with KVM: %v", err), nil
	}
	if err != nil {
		return "", err
	}
	for paused := 0; ; {
		state, _, _, _, used, err := api.DomainGetInfo(domain)
		switch {
		case libvirt.IsNotFound(err):
			return "", nil
		case err != nil && !isAnswer(err): // libvirt cannot read the CPU time of a process that is ending
			return "", err
		case libvirt.DomainState(state) == libvirt.DomainPaused && paused < 100:
			paused++ // for a moment when it ends, or for good after an error of KVM
		case time.Duration(used) > budget, libvirt.DomainState(state) == libvirt.DomainPaused:
			return "a test machine hangs with KVM", kill(api, domain)
		}
		if err := retry.Pause(ctx, stateEvery); err != nil {
			return "", err
		}
	}
}

func (t *target) health(ctx context.Context) sdk.Health {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		return sdk.Health{Reason: "qemu-img is not installed (Debian: qemu-utils)"}
	}
	h, err := t.probeHost(ctx)
	if err != nil {
		return sdk.Health{Reason: err.Error()}
	}
	attributes := map[string]string{"accelerator": "kvm", storageAttribute: t.config.Storage}
	if h.withoutKVM != "" {
		attributes["accelerator"] = "emulation (" + h.withoutKVM + ")"
	}
	err = t.call(ctx, readTimeout, func(api *libvirt.Libvirt) error {
		v, err := api.ConnectGetLibVersion()
		if err != nil {
			return err
		}
		attributes["libvirt.version"] = fmt.Sprintf("%d.%d.%d", v/1_000_000, v/1000%1000, v%1000)
		attributes[sdk.NodeAddress], err = t.nodeAddress(api)
		return err
	})
	if err != nil {
		return sdk.Health{Reason: err.Error()}
	}

	unmounted, err := t.findUnmounted(ctx)
	if err != nil {
		return sdk.Health{Reason: err.Error()}
	}
	if len(unmounted) > 0 {
		attributes[sdk.Unmounted] = strings.Join(unmounted, " ")
	}

	if c := t.config; c.Bridge+c.Network == "" && !c.Address.IsLoopback() {
		attributes[sdk.OpenAddress] = c.Address.String()
	}

	addUnsupported(attributes)
	return sdk.Health{Healthy: true, Attributes: attributes, Capacity: h.capacity}
}

// addUnsupported adds the features that this node lacks to the attributes of its health.
func addUnsupported(attributes map[string]string) {
	attributes[sdk.UnsupportedLocks] = "virtiofs keeps the locks of a guest inside that guest"
	if cgroupRoot() == "" {
		attributes[sdk.UnsupportedFreeze] = "cgroup v2 is not mounted"
	}
	if _, err := exec.LookPath("guestfish"); err != nil {
		attributes[sdk.UnsupportedScan] = missingGuestfish
	}
}
