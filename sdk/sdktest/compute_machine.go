package sdktest

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

var computeMachine = []computeCheck{
	{"upload/kept", "an uploaded file is needed only during Resolve", checkUpload},
	{"sandbox/declared", "a drill can configure the driver, and knows what to do with each attribute", checkSandbox},
	{"processes/see-node", "a link in a volume leads to the file of the node", func(c *computeRun) {
		c.needsCapability(sdk.CapProcesses)
		spec, volume := c.showingVolume()
		outside := filepath.Join(c.directory("outside.txt", "of the node\n"), "outside.txt")
		if err := os.Symlink(outside, filepath.Join(volume, "data.txt")); err != nil {
			c.Fatalf("%v", err)
		}
		c.create(spec)
		c.shows(spec.ID, []string{"first", "of the node"})
	}},
	{"containers/nested-mount", "a file can be mounted below a volume, and is not written to it", func(c *computeRun) {
		c.needsCapability(sdk.CapContainers)
		spec, volume := c.showingVolume()
		spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte("mounted\n")}}
		c.create(spec)
		c.shows(spec.ID, []string{"first", "mounted"})
		if data, _ := os.ReadFile(filepath.Join(volume, "data.txt")); len(data) > 0 {
			c.Errorf("the mounted file was written to the volume")
		}
	}},
}

// showingVolume returns an instance that writes "first", and then the file data.txt of its volume.
func (c *computeRun) showingVolume() (spec sdk.InstanceSpec, volume string) {
	c.Helper()
	c.needsCapability(sdk.CapVolumes)
	c.needsShows()

	spec, volume = c.spec(), c.directory("other.txt", "")
	spec.Config, spec.Env = c.Shows, map[string]string{"CONFORMANCE": "first"}
	spec.Volumes = []sdk.Volume{{Path: "conformance", Source: volume}}
	return spec, volume
}

func checkUpload(c *computeRun) {
	c.needsCapability(sdk.CapUploads)
	c.needsArtifact()
	if !c.declares(sdk.CapArtifacts) {
		c.Fatalf("without the capability %q, no other node and no backup gets an upload", sdk.CapArtifacts)
	}

	file, err := os.Create(filepath.Join(c.TempDir(), filepath.Base(c.Artifact.Source)))
	if err == nil {
		err = errors.Join(c.writeUpload(file), file.Close())
	}
	if err != nil {
		c.Fatalf("write the artifact to a file: %v", err)
	}
	c.removeFetched()

	c.pinned, err = c.Driver.Resolve(c.Context(), sdk.Artifact{Source: file.Name()})
	if err := errors.Join(err, os.Remove(file.Name())); err != nil {
		c.Fatalf("Resolve of an uploaded file: %v", err)
	}
	if err := c.Driver.Fetch(c.Context(), c.pinned, nil); err != nil {
		c.Fatalf("Resolve has kept no copy of the uploaded file: Fetch: %v", err)
	}
	c.export(c.keeper(), c.pinned.Digest)
	c.running(c.create(c.spec()).ID)
}

// writeUpload writes the artifact as a client would send it.
func (c *computeRun) writeUpload(w io.Writer) error {
	source := c.Artifact.Source
	info, err := os.Stat(source)
	if err != nil {
		reader, ok := c.Driver.(sdk.ContentReader)
		c.needs(ok && c.declares(sdk.CapContents), "Artifact that is a file or a folder")
		return reader.ReadContent(c.Context(), c.pin().Digest, w)
	}
	if info.IsDir() {
		archive := tar.NewWriter(w)
		return errors.Join(archive.AddFS(os.DirFS(source)), archive.Close())
	}

	file, err := os.Open(source)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, file)
	return errors.Join(err, file.Close())
}

func checkSandbox(c *computeRun) {
	c.needsCapability(sdk.CapSandbox)
	d := describe(c.Context(), c, c.Driver)
	if d.Scope != sdk.ScopeNode {
		c.Errorf("the scope is %q, but a sandbox reaches no backend outside of it", d.Scope)
	}
	if c.Artifact.Source != "" && !c.declares(sdk.CapArtifacts) {
		c.Errorf("a sandbox reaches no source of an artifact, so the driver needs the capability %q", sdk.CapArtifacts)
	}
	if err := sdk.Decode(d.Target, nil, &struct{}{}); err != nil {
		c.Errorf("the target of a sandbox has only defaults: %v", err)
	}

	uses := []sdk.SandboxUse{sdk.SandboxKeep, sdk.SandboxDrop, sdk.SandboxPrivileged, sdk.SandboxHardware}
	for _, a := range d.Workload {
		if !slices.Contains(uses, a.InSandbox) {
			c.Errorf("attribute %q has InSandbox %q, want one of %q", a.Name, a.InSandbox, uses)
		}
		if a.Required && a.InSandbox != sdk.SandboxKeep {
			c.Errorf("attribute %q is required, so a sandbox must keep it", a.Name)
		}
		list, has := d.Target.Attribute(a.AllowedBy)
		if isList := has && list.Type.Equals(cty.List(cty.String)); a.AllowedBy != "" && !isList {
			c.Errorf("attribute %q is allowed by %q, which is not a list of strings of the target", a.Name, a.AllowedBy)
		}
	}
}
