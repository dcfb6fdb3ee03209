package statedir_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

func TestLock(t *testing.T) {
	dir := t.TempDir()
	if _, err := statedir.Lock(t.Context(), filepath.Join(dir, "none")); err == nil {
		t.Error("a directory that is not there is locked")
	}
	unlock, err := statedir.Lock(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	runtime.GC() // an unreferenced lock stays
	cause := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	if _, err := statedir.Lock(ctx, dir); !errors.Is(err, cause) {
		t.Errorf("a second lock whose caller has gone: %v", err)
	}
	second := make(chan error, 1)
	go func() {
		unlock, err := statedir.Lock(t.Context(), dir)
		if err == nil {
			err = unlock()
		}
		second <- err
	}()
	if err := unlock(); err != nil {
		t.Fatal(err)
	}
	if err := <-second; err != nil {
		t.Errorf("a second lock while the first ends: %v", err)
	}
}

func TestLockOfABusyDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := statedir.Lock(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if _, err := statedir.Lock(t.Context(), dir); sdk.CodeOf(err) != sdk.CodeUnavailable ||
		!strings.Contains(err.Error(), dir) {
		t.Errorf("the second lock: %v, want Unavailable with the directory", err)
	}
}

func TestCheckFormat(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		if err := statedir.CheckFormat(dir, 2); err != nil {
			t.Fatal(err)
		}
	}
	if err := statedir.CheckFormat(dir, 1); err == nil || !strings.Contains(err.Error(), `has format "2"`) {
		t.Errorf("an older version of the driver: %v", err)
	}
	if data, err := os.ReadFile(filepath.Join(dir, "format")); err != nil || string(data) != "2\n" {
		t.Errorf("the file has %q, %v", data, err)
	}
}

func TestRaiseGeneration(t *testing.T) {
	for what, files := range map[string]map[string]string{
		"a new directory":                        nil,
		"that of the drivers process and docker": {"generations.json": "{\n  \"c1\": 4,\n  \"c0\": 9\n}\n"},
		"that of a generated driver":             {"generation": "4"},
	} {
		t.Run(what, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for _, c := range []struct {
				cluster    string
				generation uint64
				want       sdk.Code
			}{
				{"c1", 4, ""},
				{"c1", 4, ""},
				{"c1", 3, sdk.CodeConflict},
				{"c1", 6, ""},
				{"c1", 5, sdk.CodeConflict},
				{"c2", 1, ""},
				{"c1", 6, ""},
			} {
				if err := statedir.RaiseGeneration(dir, c.cluster, c.generation); sdk.CodeOf(err) != c.want {
					t.Errorf("generation %d of %s: %v, want code %q", c.generation, c.cluster, err, c.want)
				}
			}
			if clusters, err := statedir.Clusters(dir); err != nil || !slices.Contains(clusters, "c1") ||
				!slices.Contains(clusters, "c2") {
				t.Errorf("clusters are %v, %v", clusters, err)
			}
		})
	}
}

func TestFirstGenerationAfterThatOfAGeneratedDriver(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "generation"), []byte("4"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := statedir.RaiseGeneration(dir, "c1", 3); sdk.CodeOf(err) != sdk.CodeConflict {
		t.Errorf("generation 3 after 4: %v", err)
	}
}

func TestADamagedFileIsSetAside(t *testing.T) {
	for _, name := range []string{"generations.json", "generation", "format"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(statedir.CheckFormat(dir, 2), statedir.RaiseGeneration(dir, "c1", 3)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if statedir.CheckFormat(dir, 1) == nil || statedir.RaiseGeneration(dir, "c1", 2) == nil {
			t.Errorf("%s: the new files refuse nothing", name)
		}
		if kept, _ := os.ReadFile(filepath.Join(dir, name+".damaged")); name != "format" && string(kept) != "{" {
			t.Errorf("%s.damaged has %q", name, kept)
		}
	}
}

func TestDestroyed(t *testing.T) {
	dir := t.TempDir()
	ids := []string{
		"web-1", "", ".", "..", "../outside", "a/b", "-rf", "=x", " ", "a\nb", "żółw", strings.Repeat("x", 128),
		strings.Repeat("x", 1000),
	}
	for n, id := range ids {
		if statedir.IsDestroyed(dir, id) {
			t.Errorf("%q is destroyed before it is marked", id)
		}
		for range 2 {
			if err := statedir.MarkDestroyed(dir, id); err != nil {
				t.Fatalf("%q: %v", id, err)
			}
		}
		for _, marked := range ids[:n+1] {
			if !statedir.IsDestroyed(dir, marked) {
				t.Errorf("%q is not destroyed after it was marked", marked)
			}
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "tombstones", "web-1")); err != nil {
		t.Errorf("released drivers look for this file: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the state directory has %v, %v", left, err)
	}
}

func TestDestroyedIdsAreKeptFor30Days(t *testing.T) {
	dir := t.TempDir()
	if err := statedir.PruneDestroyed(dir); err != nil {
		t.Errorf("nothing was destroyed yet: %v", err)
	}
	for id, age := range map[string]time.Duration{
		"young": 29 * 24 * time.Hour, "old": 31 * 24 * time.Hour, "repeated": 31 * 24 * time.Hour,
	} {
		if err := statedir.MarkDestroyed(dir, id); err != nil {
			t.Fatal(err)
		}
		at := time.Now().Add(-age)
		if err := os.Chtimes(filepath.Join(dir, "tombstones", id), at, at); err != nil {
			t.Fatal(err)
		}
	}
	if err := statedir.MarkDestroyed(dir, "repeated"); err != nil {
		t.Fatal(err)
	}
	if err := statedir.PruneDestroyed(dir); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"young": true, "old": false, "repeated": true} {
		if got := statedir.IsDestroyed(dir, id); got != want {
			t.Errorf("after 30 days %s is known: %t, want %t", id, got, want)
		}
	}
}
