package sdktest

import (
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// computeProject has the checks of what the projects of Compose need.
var computeProject = []computeCheck{
	{"project/closed", "an instance on the bridge of a project has only loopback addresses", func(c *computeRun) {
		c.needsCapability(sdk.CapProjects)
		c.needsFeature(sdk.UnsupportedProjects)
		spec := c.spec()
		spec.Project = "conformance"
		created := c.create(spec)
		if created.IP == "" {
			c.Fatalf("Instance.ip is empty: use the bridge of CreateRequest.project, or report %s", sdk.UnsupportedProjects)
		}

		if ip, err := netip.ParseAddr(created.IP); err != nil || !ip.Is4() {
			c.Errorf("the IP %q is not an IPv4 address", created.IP)
		}
		if inspected := c.running(spec.ID); inspected.IP != created.IP {
			c.Errorf("Inspect reports the IP %q, and Create %q", inspected.IP, created.IP)
		}
		for port, address := range created.Addresses {
			if at, err := netip.ParseAddrPort(address); err != nil || !at.Addr().IsLoopback() {
				c.Errorf("port %s is at %s, want the loopback interface", port, address)
			}
		}
	}},
	{"image/described", "an image has sorted lists, and one that cannot be read is an error", func(c *computeRun) {
		describer := optional[sdk.ImageDescriber](c, sdk.CapImages)
		c.needsArtifact()
		pinned := c.pin()

		image, err := describer.DescribeImage(c.Context(), pinned)
		isSorted := slices.IsSorted(image.TCPPorts) && slices.IsSorted(image.UDPPorts) && slices.IsSorted(image.Volumes)
		if err != nil || !isSorted {
			c.Errorf("DescribeImage: %+v, %v", image, err)
		}

		missing := sdk.Artifact{Source: c.Gone.Source, Digest: "sha256:" + strings.Repeat("0", 64)}
		if image, err := describer.DescribeImage(c.Context(), missing); err == nil {
			c.Errorf("DescribeImage of a missing image: %+v, want an error", image)
		}
	}},
	{"volume/found", "a missing directory is not reported as data", func(c *computeRun) {
		finder := optional[sdk.VolumeFinder](c, sdk.CapFindVolumes)
		dir := c.TempDir()

		found, err := finder.FindVolume(c.Context(), sdk.VolumeQuery{Source: dir})
		if err != nil || found.Source != dir {
			c.Fatalf("FindVolume of %s: %+v, %v", dir, found, err)
		}
		if found.Dir == "" {
			c.Skipf("not run: the target does not share the files of this machine")
		}
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			wantField(c, "FindVolumeResponse.dir", found.Dir, resolved)
		}

		_, err = finder.FindVolume(c.Context(), sdk.VolumeQuery{Source: filepath.Join(dir, "missing")})
		wantCode(c, err, sdk.CodeNotFound, "FindVolume of a missing directory")
	}},
	{"exec/status", "Exec returns the status of its command, and leaves the instance as it is", func(c *computeRun) {
		executor := optional[sdk.Executor](c, sdk.CapExec)
		c.needs(c.Exits != nil, "Exits")
		spec := c.spec()
		req := sdk.ExecRequest{ID: spec.ID, Command: commandOf(c, c.Exits)}
		if len(req.Command) == 0 {
			c.Skipf("not run: Exits has no attribute \"command\"")
		}

		in := make(chan sdk.TerminalInput) // stays open: Exec must not wait for the end of the input
		_, err := executor.Exec(c.Context(), req, in, io.Discard, io.Discard)
		wantCode(c, err, sdk.CodeNotFound, "Exec before Create")

		first := c.create(spec)
		if code, err := executor.Exec(c.Context(), req, in, io.Discard, io.Discard); err != nil || code == 0 {
			c.Errorf("Exec of Exits: status %d, %v; want another status than 0, and no error", code, err)
		}
		c.same("after Exec", c.running(spec.ID), first)
	}},
}

// optional returns the part of the driver that a capability declares, or skips the check.
func optional[I any](c *computeRun, capability sdk.Capability) I {
	c.Helper()
	c.needsCapability(capability)
	part, ok := c.Driver.(I)
	if !ok {
		c.Fatalf("the driver declares capability %q but does not implement its interface", capability)
	}
	return part
}
