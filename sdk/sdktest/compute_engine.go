package sdktest

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing/fstest"
	"time"

	"github.com/instarhq/instar/sdk"
)

// computeEngine has the checks of what a container engine knows about images and about the containers of others.
var computeEngine = []computeCheck{
	{"image/declarations", "DescribeImage returns what an uploaded image declares", checkDeclarations},
	{"volume/writers", "I11: FindVolume names a container of another cluster that can write to the data", checkWriters},
}

const declaringConfig = `{
  "architecture": %q, "os": "linux", "rootfs": {"type": "layers", "diff_ids": [%q]}, "author": %q,
  "config": {
    "ExposedPorts": {"443/tcp": {}, "53/udp": {}, "80/tcp": {}}, "Volumes": {"/data/": {}, "/cache": {}},
    "Entrypoint": ["/init"], "Cmd": ["serve", "all"],
    "Healthcheck": {
      "Test": ["CMD", "/check"], "Interval": 7000000000, "Timeout": 2000000000, "StartPeriod": 9000000000, "Retries": 4
    }
  }
}`

// writeDeclaringImage writes an image without files in the format of `docker save`, and returns its path.
func (c *computeRun) writeDeclaringImage() string {
	c.Helper()
	layer := make([]byte, 1024) // an empty tar archive
	config := fmt.Sprintf(declaringConfig, runtime.GOARCH, digest(string(layer)), newID("conformance"))
	name := strings.TrimPrefix(digest(config), "sha256:") + ".json"

	var data bytes.Buffer
	archive := tar.NewWriter(&data)
	err := archive.AddFS(fstest.MapFS{
		name:            {Data: []byte(config), Mode: 0o644},
		"layer.tar":     {Data: layer, Mode: 0o644},
		"manifest.json": {Data: fmt.Appendf(nil, `[{"Config": %q, "Layers": ["layer.tar"]}]`, name), Mode: 0o644},
	})
	if err := errors.Join(err, archive.Close()); err != nil {
		c.Fatalf("pack an image: %v", err)
	}

	path := filepath.Join(c.TempDir(), "image.tar")
	if err := os.WriteFile(path, data.Bytes(), 0o600); err != nil {
		c.Fatalf("%v", err)
	}
	return path
}

func checkDeclarations(c *computeRun) {
	describer := optional[sdk.ImageDescriber](c, sdk.CapImages)
	c.needsCapability(sdk.CapContainers)
	c.needsCapability(sdk.CapUploads)
	c.Artifact = sdk.Artifact{Source: c.writeDeclaringImage()}
	c.atEnd(c.removeFetched)

	image, err := describer.DescribeImage(c.Context(), c.pin())
	if err != nil {
		c.Fatalf("DescribeImage: %v", err)
	}
	wantField(c, "DescribeImageResponse.tcp_ports", image.TCPPorts, []int{80, 443})
	wantField(c, "DescribeImageResponse.udp_ports", image.UDPPorts, []int{53})
	wantField(c, "DescribeImageResponse.volumes", image.Volumes, []string{"/cache", "/data"})
	wantField(c, "DescribeImageResponse.entrypoint", image.Entrypoint, []string{"/init"})
	wantField(c, "DescribeImageResponse.command", image.Command, []string{"serve", "all"})
	wantField(c, "DescribeImageResponse.health", image.Health, &sdk.ImageHealth{
		Interval: 7 * time.Second, Timeout: 2 * time.Second, StartPeriod: 9 * time.Second, Retries: 4,
	})
}

func checkWriters(c *computeRun) {
	finder := optional[sdk.VolumeFinder](c, sdk.CapFindVolumes)
	c.needsCapability(sdk.CapVolumes)
	c.needs(c.Other != nil, "Other")
	other := &computeRun{T: c.T, ComputeFixture: c.ComputeFixture}
	other.Driver, other.Configure = c.Other(c)
	defer other.tidyUp()

	dir := c.directory("data.txt", "")
	own, foreign := c.spec(), other.spec()
	own.Volumes = []sdk.Volume{{Path: "conformance", Source: dir}}
	foreign.Volumes = own.Volumes
	c.create(own)
	other.create(foreign)

	ctx, cancel := context.WithTimeout(c.Context(), c.patience())
	defer cancel()
	found, err := finder.FindVolume(ctx, sdk.VolumeQuery{Source: dir})
	if err != nil || len(found.Writers) != 1 {
		c.Fatalf("FindVolumeResponse.writers is %+v, %v; want only the container of the other cluster", found.Writers, err)
	}

	writer := found.Writers[0]
	if writer.Name == "" {
		c.Errorf("VolumeWriter.name is empty")
	}
	wantField(c, "VolumeWriter.running", writer.Running, true)
	wantField(c, "VolumeWriter.project", writer.Project, "")
	wantField(c, "VolumeWriter.service", writer.Service, "")
	if name := other.running(foreign.ID).Hostname; name != "" && writer.Hostname != "" {
		wantField(c, "VolumeWriter.hostname", writer.Hostname, name)
	}
}
