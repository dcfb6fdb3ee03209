package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The three nodes of an earlier version form their cluster again. Each member of the ensemble keeps its data through
// the start and a release, and the record of a node's settings continues.
func TestEnsemblesAndSettingsOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	need.Root(t)
	need.Processor(t)
	eachRecorded(t, "ensemble", func(t *testing.T, dir string) {
		config := filepath.Join(dir, "n2.hcl")
		harness.Execute(t, "sed", "-i", `s/rack = "b"/rack = "c"/`, config)
		nodes := startRecordedNodes(t, dir)

		awaitStarts(t, nodes, "1", "1")
		out, err := nodes[0].CLI(t.Context(), "apply", "-yes", "-var", "release=2", filepath.Join(dir, "ensemble.hcl"))
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		awaitStarts(t, nodes, "1", "1", "2")

		var recorded core.NodeSettings
		data, err := os.ReadFile(filepath.Join(dir, "settings.json"))
		harness.FailOn(t, err)
		harness.FailOn(t, json.Unmarshal(data, &recorded))
		waittest.For(t, "the next record of the settings", func() error {
			return followsWithRack(t.Context(), nodes[1], recorded)
		})
	})
}

// startRecordedNodes starts the nodes of record/ensemble. They have fixed addresses on the loopback interface, so they
// share a network of their own.
func startRecordedNodes(t *testing.T, dir string) []*node.Node {
	t.Helper()
	hosts, err := lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	short, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(short)) })

	var nodes []*node.Node
	for _, name := range []string{"n1", "n2", "n3"} {
		harness.Execute(t, "cp", "-a", filepath.Join(dir, name), short)
		renewIfExpired(t, filepath.Join(short, name))
		n, err := node.New(node.Options{
			Bin: harness.Built.Bin, DataDir: filepath.Join(short, name), Config: filepath.Join(dir, name+".hcl"),
			Wrap: func(command []string) []string { return hosts.Enter(1, command) },
		})
		harness.FailOn(t, err)
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
			defer cancel()
			node.KeepLogs(t, n)
			harness.FailOn(t, n.Teardown(ctx))
		})
		harness.FailOn(t, n.StartAgain(t.Context()))
		nodes = append(nodes, n)
	}

	for _, n := range nodes {
		harness.FailOn(t, n.AwaitReady(t.Context()))
	}
	return nodes
}

// renewIfExpired does what the manual says for a cluster that was off for months: a node's certificate lasts 90 days.
func renewIfExpired(t *testing.T, dataDir string) {
	t.Helper()
	store, err := credentials.Open(filepath.Join(dataDir, "identity"))
	harness.FailOn(t, err)
	if time.Now().After(store.Leaf().NotAfter) {
		harness.Execute(t, filepath.Join(harness.Built.Bin, "instard"), "cluster", "renew", "-data-dir", dataDir)
	}
}

// awaitStarts waits until the volume of each member has one line for each of its starts, with these releases.
func awaitStarts(t *testing.T, nodes []*node.Node, releases ...string) {
	t.Helper()
	for _, member := range []string{"kv-1", "kv-2", "kv-3"} {
		var want, got strings.Builder
		for _, release := range releases {
			fmt.Fprintln(&want, member, release)
		}

		waittest.For(t, "the starts of "+member, func() error {
			got.Reset()
			for _, n := range nodes {
				starts, _ := os.ReadFile(filepath.Join(n.DataDir(), "volumes", member, "data/1/starts")) // one node has it
				got.Write(starts)
			}
			if got.String() != want.String() {
				return fmt.Errorf("its volume has %q, want %q", &got, &want)
			}
			return nil
		})
	}
}

// followsWithRack checks that the settings of a node are the successor of the recorded ones, with another rack.
func followsWithRack(ctx context.Context, n *node.Node, recorded core.NodeSettings) error {
	now, err := n.API.NodeSettings(ctx, recorded.Node)
	if err != nil {
		return err
	}

	isRack := func(c core.SettingChange) bool {
		return strings.Contains(c.Before, `"b"`) && strings.Contains(c.After, `"c"`)
	}
	if now.Number != recorded.Number+1 || !slices.ContainsFunc(now.Changes, isRack) {
		return fmt.Errorf("number %d follows %d, with the changes %v", now.Number, recorded.Number, now.Changes)
	}
	return nil
}
