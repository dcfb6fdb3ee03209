package docker_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

func TestExec(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	checkExec(t, engine)
}

func TestExecWithPodman(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	podman := startPodman(t)
	if _, err := podman.Busybox(t.Context(), podman.Local(image), nil); err != nil {
		t.Fatal(err)
	}
	checkExec(t, podman)
}

// inputOf returns the complete input of a command.
func inputOf(data []byte) <-chan sdk.TerminalInput {
	const size = 64 << 10
	in := make(chan sdk.TerminalInput, len(data)/size+1)
	for part := range slices.Chunk(data, size) {
		in <- sdk.TerminalInput{Data: part}
	}
	close(in)
	return in
}

type writerFunc func([]byte)

func (f writerFunc) Write(data []byte) (int, error) {
	f(data)
	return len(data), nil
}

func checkExec(t *testing.T, e *dockertest.Engine) {
	r := newRig(t, e, "")
	r.pinned = r.pin(e.Local(image))
	id := r.create(r.spec(waits)).ID
	executor := sdktest.ServeCompute(t, r.driver).(sdk.Executor)
	shell := func(script string) sdk.ExecRequest {
		return sdk.ExecRequest{ID: id, Command: []string{"sh", "-c", script}}
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	data := make([]byte, 5<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails

	t.Run("bytes, end of input and status", func(t *testing.T) {
		var stdout, stderr bytes.Buffer
		req := shell("cat >/tmp/data; cat /tmp/data; echo done >&2; exit 7")
		code, err := executor.Exec(ctx, req, inputOf(data), &stdout, &stderr)
		if err != nil || code != 7 || !bytes.Equal(stdout.Bytes(), data) || stderr.String() != "done\n" {
			t.Errorf("status %d, %v, %d bytes, and %q", code, err, stdout.Len(), &stderr)
		}
	})

	t.Run("unread input", func(t *testing.T) {
		if code, err := executor.Exec(ctx, shell("exit 4"), inputOf(data), io.Discard, io.Discard); err != nil || code != 4 {
			t.Errorf("status %d, %v", code, err)
		}
	})

	t.Run("terminal and user", func(t *testing.T) {
		var out bytes.Buffer
		req := shell("test -t 0 && id -u")
		req.Terminal, req.User = true, "web"
		if _, err := executor.Exec(ctx, req, nil, &out, io.Discard); err != nil || !strings.Contains(out.String(), "1000") {
			t.Errorf("%q, %v", &out, err)
		}
	})

	t.Run("a stalled client gets all output", func(t *testing.T) {
		// The command fills all buffers, notes how much it has written, and ends.
		req := shell("dd if=/dev/zero bs=4096 & sleep 1; busybox awk '/wchar/ {print $2}' /proc/$!/io >/tmp/size; kill -9 $!")
		stall, end := context.WithTimeout(ctx, 6*time.Second) // the engine waits two seconds for a reader
		defer end()
		got := 0
		_, err := r.driver.Exec(ctx, req, nil, writerFunc(func(data []byte) {
			<-stall.Done()
			got += len(data)
		}), io.Discard)

		written, _ := strconv.Atoi(r.exec(id, "cat", "/tmp/size"))
		if err != nil || written == 0 || got < written {
			t.Errorf("%d of %d bytes have arrived: %v", got, written, err)
		}
	})

	t.Run("a lost client is not the end of the input", func(t *testing.T) {
		lost, lose := context.WithCancel(ctx)
		defer lose()
		req := shell("echo started; cat; touch /tmp/committed")
		if _, err := executor.Exec(lost, req, nil, writerFunc(func([]byte) { lose() }), io.Discard); err == nil {
			t.Error("Exec has succeeded")
		}
		waittest.Until(t, "it ends", func() bool {
			return !strings.Contains(r.exec(id, "busybox", "ps"), "started")
		})
		if files := r.exec(id, "ls", "/tmp"); strings.Contains(files, "committed") {
			t.Error("the command has gone on")
		}
	})

	t.Run("drift", func(t *testing.T) {
		if drift := r.inspect(id).Drift; len(drift.Changes) > 0 {
			t.Errorf("harmless commands are drift: %v", drift)
		}
		_, err := executor.Exec(ctx, shell("touch /bin/busybox"), nil, io.Discard, io.Discard)
		if err != nil || len(r.inspect(id).Drift.Changes) == 0 {
			t.Errorf("a changed program is no drift: %v", err)
		}
	})
}
