package docker_test

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/container"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/sdk"
)

// released is a container of the driver's first release, as described by dockerd 20.10.
//
//go:embed testdata/container.json
var released []byte

// releasedFingerprint is the fingerprint of that release, which clusters have stored.
const releasedFingerprint = "sha256:efc299652b1dd7ef241668289f7f6a27e27284f798ad2850563ec9503d6ca5f5"

// TestReleasedFingerprint checks that fingerprints do not change with an upgrade of instar. Otherwise all instances
// would have drifted.
func TestReleasedFingerprint(t *testing.T) {
	t.Parallel()
	var c container.InspectResponse
	if err := json.Unmarshal(released, &c); err != nil {
		t.Fatal(err)
	}
	if got, err := docker.FingerprintOf(c); err != nil || got != releasedFingerprint {
		t.Errorf("the fingerprint is %s, %v; the release gave %s", got, err, releasedFingerprint)
	}
}

// TestEngineUpgrade checks that an upgrade to dockerd 26.1 is not drift. This version renames the network mode
// "default" of existing containers to "bridge". The test uses instances of this version of the driver and of the first
// release.
func TestEngineUpgrade(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	if *onNewest {
		t.Skip("the test begins with an engine before 26.1")
	}
	e := startEngine(t, "--live-restore", "--iptables=false")
	r := newRig(t, e, "")
	specs := []sdk.InstanceSpec{r.spec(waits), r.spec(waits)}
	made := []sdk.Instance{r.create(specs[0]), r.create(specs[1])}
	ids := []string{r.container(specs[0].ID).ID, r.container(specs[1].ID).ID}
	same := func(when string) {
		t.Helper()
		for _, first := range made {
			if i := r.inspect(first.ID); i.Fingerprint != first.Fingerprint || i.State != sdk.StateRunning ||
				i.Drift == nil || len(i.Drift.Changes) > 0 {
				t.Errorf("%s instance %s is %+v, it was %+v", when, first.ID, i, first)
			}
		}
	}
	r.shut()
	r.forgetBeginning(specs[1].ID)
	r.open()
	same("after an upgrade of the driver")
	if err := e.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		file := filepath.Join(e.Dir, "data", "containers", id, "hostconfig.json")
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		renamed := bytes.Replace(data, []byte(`"NetworkMode":"default"`), []byte(`"NetworkMode":"bridge"`), 1)
		if bytes.Equal(renamed, data) {
			t.Fatalf("no network mode to rename in %s", data)
		}
		if err := os.WriteFile(file, renamed, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if mode := r.container(specs[0].ID).HostConfig.NetworkMode; mode != "bridge" {
		t.Fatalf("the engine says %s", mode)
	}
	same("after an upgrade of dockerd")
	r.shut()
	r.open()
	same("to a fresh driver")
}

// forgetBeginning changes an instance's record to the format of the first release.
func (r *rig) forgetBeginning(id string) {
	r.Helper()
	file := filepath.Join(r.req.StateDir, "instances", id, "record.json")
	data, err := os.ReadFile(file)
	if err != nil {
		r.Fatal(err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		r.Fatal(err)
	}
	if fields["made"] == nil {
		r.Fatalf("the record does not say how the instance began: %s", data)
	}
	delete(fields, "made")
	data, err = json.Marshal(fields)
	if err == nil {
		err = os.WriteFile(file, data, 0o600)
	}
	if err != nil {
		r.Fatal(err)
	}
}
