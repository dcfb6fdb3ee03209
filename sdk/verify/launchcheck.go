package verify

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/wire"
)

// processChecks check the driver's process: its file name, signals and TLS.
func (v *verifier) processChecks(d sdk.Description) []sdktest.Check {
	return []sdktest.Check{
		{Name: "process/file-name", Promise: "the file is called instar-KIND-NAME", Run: func(t sdktest.T) {
			want := "instar-" + string(d.Kind) + "-" + d.Name
			got := filepath.Base(v.path)
			if !strings.HasPrefix(got, "instar-") {
				t.Skipf("instard finds it only with the name %s", want)
			}
			if got != want {
				t.Errorf("it is called %s, want %s", got, want)
			}
		}},
		{
			Name: "process/by-hand", Promise: "started by hand, it explains what it is and exits with status 2",
			Run: v.checkByHand,
		},
		{
			Name: "process/outlives-signals", Promise: "I9: it survives the signals that it gets when the daemon dies",
			Run: func(t sdktest.T) { v.checkSignals(t, d.Kind) },
		},
		{
			Name: "process/sigterm", Promise: "it always ends at SIGTERM, even with open streams",
			Run: func(t sdktest.T) { v.checkSigterm(t, d.Kind) },
		},
		{
			Name:    "process/target-removal",
			Promise: "it removes the data of a removed target, and the target can be configured again", Run: func(t sdktest.T) {
				v.checkTargetRemoval(t, d)
			},
		},
		{
			Name: "process/stranger", Promise: "it refuses a client without the daemon's key",
			Run: func(t sdktest.T) { v.checkStranger(t, d.Kind) },
		},
	}
}

func (v *verifier) checkByHand(t sdktest.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, v.path)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 2 {
		t.Errorf("it ended with %v, want exit status 2", err)
	}
	if strings.TrimSpace(stderr.String()) == "" {
		t.Errorf("it wrote nothing to standard error")
	}
}

// checkSigterm ends several processes, each later after its start than the one before, and every second one with open
// streams. A driver with a deadlock at its end may have it only sometimes.
func (v *verifier) checkSigterm(t sdktest.T, kind sdk.Kind) {
	rounds := max(5, v.options.Rounds)
	for n := range rounds {
		p, d := v.configured(t, kind)
		end := func() {}
		if n%2 == 1 {
			_, end = v.hold(t, d, 4)
		}
		pause := time.NewTimer(time.Duration(n) * 5 * time.Millisecond)
		<-pause.C
		ctx, cancel := context.WithTimeout(t.Context(), stopGrace)
		err := p.Stop(ctx)
		late := ctx.Err() != nil
		cancel()
		end()
		if err != nil {
			t.Fatalf("%v", err)
		}
		if late {
			t.Fatalf("in round %d of %d it did not end within %s of SIGTERM", n+1, rounds, stopGrace)
		}
	}
}

func (v *verifier) checkSignals(t sdktest.T, kind sdk.Kind) {
	p := v.launch(t, v.newTarget(t))
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE} {
		if err := syscall.Kill(p.State().PID, sig); err != nil {
			t.Fatalf("%v: %v", sig, err)
		}
		select {
		case <-p.Done():
			t.Fatalf("signal %v ended it: %s", sig, p.Exit())
		case <-time.After(200 * time.Millisecond):
		}
	}
	if _, err := p.driver(t, kind).Describe(t.Context()); err != nil {
		t.Errorf("Describe after the signals: %v", err)
	}
}

// checkStranger calls the driver with a new key, as any other user of the machine could.
func (v *verifier) checkStranger(t sdktest.T, kind sdk.Kind) {
	target := v.newTarget(t)
	p := v.launch(t, target)
	certificate, err := os.ReadFile(filepath.Join(p.State().Dir, "driver.crt"))
	if err != nil {
		t.Fatalf("%v", err)
	}
	stranger, err := wire.NewIdentity("stranger")
	if err != nil {
		t.Fatalf("%v", err)
	}
	tlsConfig, err := wire.ClientTLS(stranger, certificate)
	if err != nil {
		t.Fatalf("%v", err)
	}
	conn, err := grpc.NewClient("unix:"+p.State().Socket, grpc.WithTransportCredentials(credentials.NewTLS(tlsConfig)))
	if err != nil {
		t.Fatalf("%v", err)
	}
	defer func() { _ = conn.Close() }() // no call is running
	d, err := wire.NewClient(kind, conn)
	if err != nil {
		t.Fatalf("%v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := d.Describe(ctx); err == nil {
		t.Errorf("it answered a client with another key")
	}
}
