package instar

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/sdktest"
)

// writerDir makes the test binary store samples in this directory until it is killed.
const writerDir = "INSTAR_TEST_WRITER_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerDir); dir != "" {
		fmt.Fprintln(os.Stderr, store(dir))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// store writes samples, and prints the time of each after Write has returned.
func store(dir string) error {
	d, ctx := New(), context.Background()
	if err := d.Configure(ctx, sdk.ConfigureRequest{StateDir: dir}); err != nil {
		return err
	}
	for at := time.Now().Add(-time.Hour).Truncate(time.Second); ; at = at.Add(10 * time.Millisecond) {
		if err := d.Write(ctx, []sdk.Series{one("numbers", at)}); err != nil {
			return err
		}
		fmt.Println(at.UnixMilli())
	}
}

// one returns a series with one sample, whose value is its time.
func one(name string, at time.Time) sdk.Series {
	return sdk.Series{
		Labels: map[string]string{sdk.LabelName: name}, Samples: []sdk.Sample{{At: at, Value: float64(at.UnixMilli())}},
	}
}

// kept returns the times of all samples of "numbers".
func kept(t *testing.T, d *Driver) map[int64]bool {
	t.Helper()
	h, release, err := d.database.use()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	q, err := h.Querier(0, time.Now().AddDate(100, 0, 0).UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = q.Close() }()
	found := map[int64]bool{}
	set := q.Select(t.Context(), false, nil, labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, "numbers"))
	for set.Next() {
		samples := set.At().Iterator(nil)
		for samples.Next() == chunkenc.ValFloat {
			at, value := samples.At()
			if value != float64(at) {
				t.Errorf("the sample of %d is %v", at, value)
			}
			found[at] = true
		}
	}
	if set.Err() != nil {
		t.Fatal(set.Err())
	}
	return found
}

// Written samples survive a killed process.
func TestKilled(t *testing.T) {
	t.Parallel()
	dir, taken := t.TempDir(), map[int64]bool{}
	for round := range 3 {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), writerDir+"="+dir)
		cmd.Stderr = os.Stderr
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		for n := 0; n < 100+700*round && lines.Scan(); n++ {
			at, err := strconv.ParseInt(lines.Text(), 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			taken[at] = true
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	}
	req := request(t)
	req.StateDir = dir
	found := kept(t, configured(t, req, time.Now))
	for at := range taken {
		if !found[at] {
			t.Fatalf("of %d written samples, that of %d is lost; %d are there", len(taken), at, len(found))
		}
	}
}

// A full disk loses only the samples that arrive while it is full.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small file system takes root")
	}
	req := request(t)
	if err := syscall.Mount("tmpfs", req.StateDir, "tmpfs", 0, "size=80m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(req.StateDir, syscall.MNT_DETACH) })
	d := configured(t, req, time.Now)
	at, taken := time.Now().Add(-time.Hour).Truncate(time.Second), 0
	write := func() error {
		at = at.Add(10 * time.Millisecond)
		err := d.Write(t.Context(), []sdk.Series{one("numbers", at)})
		if err == nil {
			taken++
		}
		return err
	}
	if err := write(); err != nil {
		t.Fatal(err)
	}
	filler := filepath.Join(req.StateDir, "filler")
	if err := os.WriteFile(filler, make([]byte, 32<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := write(); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("with little room left: %v", err)
	}

	// Other programs fill the disk during a write.
	d.database.minFree = 0
	if err := os.WriteFile(filler, make([]byte, 100<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	var err error
	for n := 0; n < 100_000 && err == nil; n++ {
		err = write()
	}
	if sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("on a full disk: %v", err)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err = write(); err != nil; err = write() {
		if retry.Pause(ctx, 50*time.Millisecond) != nil {
			t.Fatalf("writing fails although the disk has space again: %v", err)
		}
	}
	if found := len(kept(t, d)); found < taken {
		t.Errorf("%d of %d written samples are there", found, taken)
	}
}

// Samples with correct times are kept, although the clock was wrong in between.
func TestClocks(t *testing.T) {
	t.Parallel()
	req, truth := request(t), time.Now().Truncate(time.Second)
	var wrong time.Duration
	clock := func() time.Time { return truth.Add(wrong) }
	d := configured(t, req, clock)
	taken := map[int64]bool{}
	for _, wrong = range []time.Duration{
		0, -3 * time.Hour, 0, 400 * 24 * time.Hour, 0, -5 * 24 * time.Hour, 2 * time.Hour, 0,
	} {
		for range 300 { // five hours
			truth = truth.Add(time.Minute)
			at := clock()
			if err := d.Write(t.Context(), []sdk.Series{one("numbers", at)}); err != nil {
				t.Fatalf("with a clock that is %s ahead: %v", wrong, err)
			}
			if wrong == 0 {
				taken[at.UnixMilli()] = true
			}
		}
		h, release, err := d.database.use()
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Compact(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := h.CompactOOOHead(t.Context()); err != nil {
			t.Fatal(err)
		}
		release()
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		d = restarted(t, d, req)
	}
	found := kept(t, d)
	for at := range taken {
		if !found[at] {
			t.Fatalf("of %d samples, that of %s is lost; %d are there", len(taken), time.UnixMilli(at), len(found))
		}
	}
}

// After three crashes during the start, the newest samples are deleted.
func TestFatalOpening(t *testing.T) {
	t.Parallel()
	req, now := request(t), time.Now().Truncate(time.Second)
	d := configured(t, req, time.Now)
	if err := d.Write(t.Context(), []sdk.Series{one("numbers", now)}); err != nil {
		t.Fatal(err)
	}
	for n, want := range []int{1, 1, 1, 0} {
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(req.StateDir, "samples.opening"), make([]byte, n), 0o600); err != nil {
			t.Fatal(err)
		}
		d = restarted(t, d, req)
		if found := len(kept(t, d)); found != want {
			t.Errorf("after %d failed starts, %d samples are there, want %d", n, found, want)
		}
	}
}

// restarted returns the driver after a restart of its process.
func restarted(t sdktest.T, d *Driver, req sdk.ConfigureRequest) *Driver {
	t.Helper()
	if err := d.unlock(); err != nil {
		t.Fatalf("unlock: %v", err)
	}
	return configured(t, req, d.now)
}

// A damaged database does not prevent new samples from being stored.
func TestDamaged(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"wal", "chunks_head", "block"} {
		req, now := request(t), time.Now().Truncate(time.Second)
		d := configured(t, req, time.Now)
		for n := range 1200 {
			if err := d.Write(t.Context(),
				[]sdk.Series{one("numbers", now.Add(time.Duration(n-1200)*20*time.Second))}); err != nil {
				t.Fatal(err)
			}
		}
		h, release, err := d.database.use()
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Compact(t.Context()); err != nil {
			t.Fatal(err)
		}
		release()
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		pattern := filepath.Join(req.StateDir, "samples", part, "*")
		if part == "block" {
			pattern = filepath.Join(req.StateDir, "samples", "*", "index")
		}
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no files %s: %v", pattern, err)
		}
		for _, file := range files {
			if err := os.WriteFile(file, []byte("not what was there"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		d = restarted(t, d, req)
		if err := d.Write(t.Context(), []sdk.Series{one("numbers", now)}); err != nil {
			t.Errorf("with a damaged %s: %v", part, err)
		}
		if found := kept(t, d); !found[now.UnixMilli()] || part != "block" && len(found) < 100 {
			t.Errorf("with a damaged %s, %d samples are left", part, len(found))
		}
	}
}
