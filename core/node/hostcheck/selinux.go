package hostcheck

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

func (c *checker) checkSELinux(context.Context) {
	mode, severity := "enforcing", Problem
	switch c.read("/sys/fs/selinux/enforce") {
	case "":
		c.add(OK, "", "SELinux is off")
		return
	case "0":
		mode, severity = "permissive", Warning
	}
	c.add(OK, "", "SELinux is %s", mode)
	for _, t := range c.targetsOf("haproxy") {
		c.needBoolean(severity, "haproxy_connect_any", "HAProxy cannot use the ports of routes and instances")
		c.needLabel(severity, t.text("directory"), "HAProxy cannot read it", "etc_t", "haproxy_var_lib_t", "haproxy_conf_t")
	}
	for _, t := range c.targetsOf("libvirt") {
		var stat unix.Statfs_t
		if unix.Statfs(t.text("storage"), &stat) == nil && stat.Type == unix.NFS_SUPER_MAGIC {
			c.needBoolean(severity, "virt_use_nfs", "QEMU cannot use images on NFS")
			continue
		}
		c.needLabel(severity, t.text("storage"), "QEMU and virtlogd cannot enter it", "virt_image_t", "virt_var_lib_t")
	}
}

// needBoolean reports a boolean that the policy has, and that is off.
func (c *checker) needBoolean(severity Status, name, effect string) {
	if strings.HasPrefix(c.read("/sys/fs/selinux/booleans/"+name), "0") {
		c.add(severity, "setsebool -P "+name+" on", "%s is off: when SELinux is enforcing, %s", name, effect)
	}
}

// needLabel reports a directory that has none of the types. The command sets the first one.
func (c *checker) needLabel(severity Status, dir, effect string, types ...string) {
	label := make([]byte, 256)
	n, err := unix.Getxattr(dir, "security.selinux", label)
	if err != nil {
		c.unchecked("the label of "+dir, err)
		return
	}
	if parts := strings.Split(strings.TrimRight(string(label[:n]), "\x00"), ":"); len(parts) > 2 &&
		!slices.Contains(types, parts[2]) {
		command := "semanage fcontext -a -t " + types[0] + " " + quote(dir+"(/.*)?") + " && restorecon -R " + quote(dir)
		c.add(severity, command, "%s has the type %s: when SELinux is enforcing, %s", dir, parts[2], effect)
	}
}
