package compose

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// defaultCapabilities need no permission of the target.
var defaultCapabilities = strings.Fields("AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE " +
	"NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT")

// maxGPUs bounds the count of a request.
const maxGPUs = 64

// readLabels merges label_file, labels and those of deploy.
func (c *converter) readLabels(s *service) error {
	labels := types.Labels{}
	for _, file := range s.LabelFiles {
		err := c.readEnvFile(labels, c.disk.joinPath(c.dir, file), "", c.env.Resolve)
		if err != nil {
			return c.positions.find(s.key("label_file")).errorf("%w", err)
		}
	}
	maps.Copy(labels, s.Labels)
	maps.Copy(labels, s.Deploy.Labels)
	s.Labels = labels
	return nil
}

// writeContainer sets the attributes of the driver.
func (c *converter) writeContainer(s *service) {
	b := s.compute
	b.text("user", s.User).text("working_dir", s.WorkingDir).text("stop_signal", s.StopSignal)
	b.flag("read_only", s.ReadOnly).flag("init", s.Init != nil && *s.Init).text("shm_size", size(int64(s.ShmSize)))
	c.writeNetwork(s)
	c.writePrivileges(s)
	c.writeDevices(s)
	limits := map[string]string{}
	for name, l := range s.Ulimits {
		limits[name] = strconv.Itoa(cmp.Or(l.Single, l.Soft))
		if l.Soft != l.Hard {
			limits[name] += ":" + strconv.Itoa(l.Hard)
		}
	}
	b.set("ulimits", object(limits, quote))
	if s.Logging != nil {
		b.text("log_driver", cmp.Or(s.Logging.Driver, "json-file"))
		b.set("log_options", object(c.withoutPasswords(s.key("logging", "options"), s.Logging.Options), quote))
	}
	labels := maps.Clone(s.Labels)
	maps.DeleteFunc(labels, func(name, _ string) bool { return isTraefikLabel(name) })
	b.set("labels", object(c.withoutPasswords(s.key("labels"), labels), quote))
}

// allowPrivileged lists the services that may be root on a node.
const allowPrivileged = "allowed_privileged"

// writeNamespaces converts what makes a container root on its node.
func (c *converter) writeNamespaces(s *service) {
	var shared []string
	for name, mode := range inOrder(map[string]string{"pid": s.Pid, "ipc": s.Ipc, "uts": s.Uts, "cgroup": s.Cgroup}) {
		switch mode {
		case "", "private", "shareable":
		case "host":
			shared = append(shared, name)
		default:
			c.noteBroken(s.key(name), "not converted: a container has its own namespace, or that of the node")
		}
	}

	s.compute.flag("privileged", s.Privileged).set("host_namespaces", texts(shared))
	if s.Privileged || shared != nil {
		c.allow(allowPrivileged, s.name)
	}
}

func (c *converter) writePrivileges(s *service) {
	c.writeNamespaces(s)
	s.compute.set("cap_add", texts(s.CapAdd)).set("cap_drop", texts(s.CapDrop))
	for _, name := range s.CapAdd {
		name = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
		if !slices.Contains(defaultCapabilities, name) {
			c.allow("allowed_capabilities", name)
		}
	}
	isConfined := false
	for _, option := range s.SecurityOpt {
		value, ok := strings.CutPrefix(option, "no-new-privileges")
		if !ok {
			c.note(s.key("security_opt", option), "not converted: containers have the engine's default profiles. "+
				"Check whether the program works with them")
			continue
		}
		isConfined = !strings.HasSuffix(value, "false")
	}
	if !isConfined {
		s.compute.set("no_new_privileges", "false")
	}
	s.compute.set("sysctls", object(s.Sysctls, quote))
	c.allow("allowed_sysctls", slices.Collect(maps.Keys(s.Sysctls))...)
}

// nodePath returns an entry of devices or node_files.
func nodePath(source, target, mode string) string {
	return strings.TrimSuffix(strings.Join(slices.Compact([]string{source, target}), ":")+":"+mode, ":")
}

func (c *converter) writeDevices(s *service) {
	var devices, gpus []string
	for _, d := range s.Devices {
		if !path.IsAbs(d.Source) {
			c.noteBroken(s.key("devices", d.Source), "not converted: use the path of the device, or gpus")
			continue
		}
		source, target := path.Clean(d.Source), path.Clean(cmp.Or(d.Target, d.Source))
		devices = append(devices, nodePath(source, target, strings.TrimPrefix(d.Permissions, "rwm")))
		c.allow("allowed_devices", source)
		s.isSingle = true // many devices can be opened only once
	}
	for i, r := range slices.Concat(s.Gpus, cmp.Or(s.Deploy.Resources.Reservations, &types.Resource{}).Devices) {
		at := s.key("gpus")
		if i >= len(s.Gpus) {
			at = s.key("deploy", "resources", "reservations", "devices")
		}
		if cmp.Or(r.Driver, "nvidia") != "nvidia" || slices.Contains(r.Capabilities, "tpu") {
			c.noteBroken(at, "not converted: add the path of the device to devices")
			continue
		}
		if len(r.Options) > 0 || slices.ContainsFunc(r.Capabilities, func(name string) bool { return name != "gpu" }) {
			c.note(at, "options and capabilities are not converted: set NVIDIA_DRIVER_CAPABILITIES in env")
		}
		gpus = append(gpus, r.IDs...)
		for n := range min(int(r.Count), maxGPUs) {
			gpus = append(gpus, strconv.Itoa(n))
		}
		if r.Count <= 0 && len(r.IDs) == 0 {
			gpus = append(gpus, "all")
		}
	}
	c.allow("allowed_gpus", gpus...)
	s.compute.set("devices", texts(devices)).set("gpus", texts(gpus))
}
