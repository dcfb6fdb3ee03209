package state_test

import (
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/state"
	"github.com/instarhq/instar/sdk"
)

func TestRoundTrip(t *testing.T) {
	dir := t.TempDir()
	if s, err := state.Load(dir); err != nil || len(s.Routes) != 0 || s.Configure != nil {
		t.Fatalf("an empty directory has %+v, %v", s, err)
	}
	s := state.New()
	s.Configure = &sdk.ConfigureRequest{Target: "local", Generation: 3, Config: []byte(`{"max_connections":5}`)}
	s.Routes["web"] = sdk.Route{
		ID: "web", Generation: 1<<63 + 1, Listen: ":80", Protocol: sdk.ProtocolHTTP, Host: "h", Path: "/p",
		Drain: 90 * time.Second,
		TLS:   &sdk.TLS{CertificateFile: "c", KeyFile: "k"}, Config: []byte(`{"max_body":1}`),
		Pools: []sdk.Pool{{Revision: 2, Weight: 3, Preview: true, Endpoints: []sdk.Endpoint{{ID: "i", Address: "a:1"}}}},
	}
	s.Removed["old"] = 7
	if err := state.Save(dir, s); err != nil {
		t.Fatal(err)
	}
	got, err := state.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	// Indentation also changes raw JSON, but not its meaning.
	route := got.Routes["web"]
	if string(route.Config) == "" || got.Configure == nil {
		t.Fatalf("read back %+v", got)
	}
	route.Config = s.Routes["web"].Config
	got.Configure.Config = s.Configure.Config
	got.Routes["web"] = route
	if !reflect.DeepEqual(got, s) {
		t.Errorf("read back %+v, want %+v", got, s)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestFailedSaveLeavesTheOldState(t *testing.T) {
	dir := t.TempDir()
	s := state.New()
	s.Removed["a"] = 1
	if err := state.Save(dir, s); err != nil {
		t.Fatal(err)
	}
	next := state.New()
	next.Configure = &sdk.ConfigureRequest{Config: []byte("{")} // no JSON, and so nothing that can be written
	if err := state.Save(dir, next); err == nil {
		t.Error("saved what cannot be read")
	}
	if got, err := state.Load(dir); err != nil || got.Removed["a"] != 1 {
		t.Errorf("now there is %+v, %v", got, err)
	}
}

func TestDamagedFileIsSetAside(t *testing.T) {
	for _, content := range []string{`{"format": 1, "rou`, ""} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/state.json", []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := state.Load(dir); err != nil || len(s.Routes) != 0 {
			t.Errorf("%q is read as %+v, %v", content, s, err)
		}
		if kept, err := os.ReadFile(dir + "/state.json.damaged"); err != nil || string(kept) != content {
			t.Errorf("%q was kept as %q, %v", content, kept, err)
		}
	}
}
