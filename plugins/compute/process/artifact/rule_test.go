package artifact_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/sdk"
)

// The allowed sources depend on the caller, and no caller may deploy the data directory.
func TestSourceRule(t *testing.T) {
	top, err := os.MkdirTemp("", "rule-") //nolint:usetesting // t.TempDir is not for everyone
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	if err := os.Chmod(top, 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(top, "data/identity/ca.key"), "the key", 0o600)
	write(t, filepath.Join(top, "srv/app/web"), "#!/bin/sh\n", 0o755)
	write(t, filepath.Join(top, "srv/mixed/web"), "#!/bin/sh\n", 0o755)
	write(t, filepath.Join(top, "srv/mixed/env"), "password", 0o600)
	write(t, filepath.Join(top, "home/app/web"), "#!/bin/sh\n# mine", 0o755)
	if err := os.Chmod(filepath.Join(top, "home"), 0o700); err != nil {
		t.Fatal(err)
	}
	const everyone, admin, nobody = 2, 1, 0
	for source, who := range map[string]int{
		"srv/app": everyone, "srv/app/web": everyone, "srv/mixed": admin, "srv/mixed/env": admin, "home/app": admin,
		"home/app/web": admin,
		"data":         nobody, "data/identity": nobody, "data/identity/ca.key": nobody, "": nobody, // that holds all of them
	} {
		for i, public := range []bool{true, false} {
			s, state := open(t)
			ctx, asked := sdk.WithSourceRule(t.Context(), sdk.SourceRule{
				Private: []string{filepath.Join(top, "data")}, Public: public,
			})
			digest, err := s.Ingest(ctx, artifact.Ref{Source: filepath.Join(top, source)}, nil)
			if want := who >= everyone-i; (err == nil) != want || err != nil && sdk.CodeOf(err) != sdk.CodeInvalidConfig {
				t.Errorf("%q, public %v: %s, %v; allowed is %v", source, public, digest, err, want)
			}
			blobs, err := os.ReadDir(filepath.Join(state, "blobs"))
			if err != nil || !asked() || digest == "" && len(blobs) > 0 {
				t.Errorf("%q, public %v: %d blobs are left, asked %v, %v", source, public, len(blobs), asked(), err)
			}
		}
	}
	s, _ := open(t)
	limits := small
	limits.Sources = []string{filepath.Join(top, "home"), filepath.Join(top, "data")}
	s.SetLimits(limits)
	for source, ok := range map[string]bool{"home/app": true, "srv/app": false, "data/identity": false} {
		ctx, _ := sdk.WithSourceRule(t.Context(), sdk.SourceRule{Private: []string{filepath.Join(top, "data")}, Public: true})
		if _, err := s.Ingest(ctx, artifact.Ref{Source: filepath.Join(top, source)}, nil); (err == nil) != ok {
			t.Errorf("with artifact_sources %s: %v", source, err)
		}
	}
}

// A checksum is not a secret, so it alone gives no access to an artifact in the store. Under a rule for public sources,
// the caller must already have the artifact (Held).
func TestChecksumIsNoKey(t *testing.T) {
	s, _ := open(t)
	private := write(t, filepath.Join(t.TempDir(), "app"), "#!/bin/sh\n# private", 0o700)
	digest := ingest(t, s, private)
	var requests atomic.Int64
	url := server(t, "#!/bin/sh\n# something else", &requests)
	for _, rule := range []sdk.SourceRule{{}, {Public: true}, {Public: true, Held: true}} {
		ctx, _ := sdk.WithSourceRule(context.Background(), rule)
		for _, source := range []string{url + "/app", private} {
			got, err := s.Ingest(ctx, artifact.Ref{Source: source, Checksum: digest}, nil)
			if allowed := rule.Held || !rule.Public; (err == nil) != allowed || allowed && got != digest {
				t.Errorf("%+v, %s: %s, %v", rule, source, got, err)
			}
			if err != nil && strings.Contains(err.Error(), "# private") {
				t.Errorf("the error tells what is in it: %v", err)
			}
		}
	}
}
