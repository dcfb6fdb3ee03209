package sdktest_test

import (
	"context"
	"io"
	"os"

	"github.com/instarhq/instar/sdk"
)

// DescribeImage implements sdk.ImageDescriber.
func (d *soundCompute) DescribeImage(_ context.Context, a sdk.Artifact) (sdk.Image, error) {
	if a.Source == "missing" && !d.is("describes a missing image") {
		return sdk.Image{}, sdk.NotFound("no image named %s", a.Source)
	}
	return sdk.Image{TCPPorts: []int{80, 443}}, nil
}

// FindVolume implements sdk.VolumeFinder.
func (d *soundCompute) FindVolume(_ context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	if _, err := os.Stat(query.Source); err != nil && !d.is("finds a missing directory") {
		return sdk.FoundVolume{}, sdk.NotFound("%w", err)
	}
	return sdk.FoundVolume{Source: query.Source, Dir: query.Source}, nil
}

// Exec implements sdk.Executor.
func (d *soundCompute) Exec(
	ctx context.Context, req sdk.ExecRequest, _ <-chan sdk.TerminalInput, stdout, _ io.Writer,
) (int, error) {
	t, ok := d.world.find(d.name(req.ID))
	if !ok {
		return 0, sdk.NotFound("no instance named %q", req.ID)
	}
	if req.Attach {
		return 0, d.attachPipes(ctx, t, stdout)
	}
	if d.is("loses the status of a command") {
		return 0, nil
	}
	return 3, nil
}

// joinProject gives an instance of a project its IP.
func (d *soundCompute) joinProject(i *sdk.Instance, spec sdk.InstanceSpec) {
	if spec.Project != "" {
		i.IP = "192.0.2.2"
	}
	if d.is("opens the ports of a project") {
		i.Addresses = map[string]string{"http": "192.0.2.1:1000"}
	}
}
