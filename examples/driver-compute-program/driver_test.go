package main_test

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk/textfile"
	"github.com/instarhq/instar/sdk/verify"
)

// TestConformance runs the conformance suite of the SDK with the options of verify.json.
func TestConformance(t *testing.T) {
	options := readOptions(t)
	options.Artifact = filepath.Join(t.TempDir(), "program")
	build(t, options.Artifact, "./testdata/program")
	if testing.Short() {
		options.Endurance = time.Millisecond // no check waits for a time limit
	}

	report, err := verify.Run(t.Context(), driver(t), options)
	if err != nil {
		t.Fatal(err)
	}
	judge(t, report)
}

// readOptions reads the file that `instar driver verify -options` reads, too. Most flags have the name of their field.
func readOptions(t *testing.T) verify.Options {
	t.Helper()
	var flags struct {
		verify.Options
		verify.Commands
		Port         []string        `json:"port"`
		Hosts        json.RawMessage `json:"shows-hosts"`
		BackendStop  string          `json:"backend-stop"`
		BackendStart string          `json:"backend-start"`
		BackendSlow  string          `json:"backend-slow"`
	}
	data, err := textfile.Read("verify.json")
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&flags); err != nil {
		t.Fatalf("verify.json: %v", err)
	}

	flags.Ports, flags.ShowsHosts = flags.Port, flags.Hosts
	flags.Stop, flags.Start, flags.Slow = flags.BackendStop, flags.BackendStart, flags.BackendSlow
	flags.Options.Backend = flags.Commands.Backend()
	return flags.Options
}
