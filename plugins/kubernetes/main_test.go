package kubernetes_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

const (
	patience = 3 * time.Minute
	image    = "127.0.0.1:5000/busybox:1"
	// inNetwork is set for the process that runs in the cluster's network namespace.
	inNetwork = "INSTAR_TEST_KUBERNETES"
)

// The folder of the cluster, and the one with its programs.
var clusterDir, programs string

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "12"); err != nil { // the tests mostly wait
		panic(err)
	}
	flag.Parse()
	var err error
	programs = os.Getenv(inNetwork)
	switch {
	case testing.Short():
		m.Run()
	case programs == "":
		err = runInNetwork()
	default:
		err = runWithCluster(m)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runInNetwork() error {
	install := exec.Command("../../.ci/kubernetes")
	install.Stderr = os.Stderr
	folder, err := install.Output()
	if err != nil {
		return err
	}
	cmd := exec.Command("unshare", append([]string{"--net"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(),
		inNetwork+"="+strings.TrimSpace(string(folder))), os.Stdout, os.Stderr
	return cmd.Run()
}

func runWithCluster(m *testing.M) (err error) {
	clusterDir, err = os.MkdirTemp("", "kubernetes-")
	if err != nil {
		return err
	}
	cmd := exec.Command("testdata/cluster", clusterDir)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	if _, err = bufio.NewReader(out).ReadString('\n'); err == nil {
		m.Run()
	}
	return errors.Join(err, in.Close(), cmd.Wait(), os.RemoveAll(clusterDir))
}

func needCluster(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make soak runs it")
	}
}

func failOn(t sdktest.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

func wantError(t *testing.T, err error, code sdk.Code, text string) {
	t.Helper()
	if sdk.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v (%s), want %s with %q", err, sdk.CodeOf(err), code, text)
	}
}

// await waits until the result of get contains a text.
func await(t sdktest.T, text string, get func() string) {
	t.Helper()
	waittest.For(t, fmt.Sprintf("%q", text), func() error {
		if got := get(); !strings.Contains(got, text) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func newName() string { return "t" + strings.ToLower(rand.Text()[:10]) }

// tryKubectl runs kubectl as an administrator. The arguments are separated by spaces.
func tryKubectl(args, input string) (string, error) {
	cmd := exec.Command(filepath.Join(programs, "kubectl"), strings.Fields(args)...)
	cmd.Env, cmd.Stdin = []string{
		"HOME=" + clusterDir, "KUBECONFIG=" + filepath.Join(clusterDir, "admin"),
	}, strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func kubectl(t sdktest.T, args string, input ...string) string {
	t.Helper()
	out, err := tryKubectl(args, "---\n"+strings.Join(input, "\n---\n"))
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", args, err, out)
	}
	return out
}

// link is the connection of one test to the API server. It can be cut and stalled without disturbing other tests.
type link struct {
	kubeconfig string
	mu         sync.Mutex
	down       bool
	open       []net.Conn
	stalled    atomic.Bool
}

func newLink(t sdktest.T) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	failOn(t, err)
	l := &link{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	t.Cleanup(func() { _ = listener.Close(); l.setDown(true) })
	text, err := os.ReadFile(filepath.Join(clusterDir, "instar"))
	failOn(t, err)
	// As an editor on Windows saves it.
	edited := "\ufeff" +
		strings.NewReplacer("127.0.0.1:6443", listener.Addr().String(), "\n", "\r\n").Replace(string(text))
	failOn(t, os.WriteFile(l.kubeconfig, []byte(edited), 0o600))
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			l.connect(near)
		}
	}()
	return l
}

func (l *link) connect(near net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.down {
		if far, err := net.Dial("tcp", "127.0.0.1:6443"); err == nil {
			l.open = append(l.open, near)
			go l.forward(near, far)
			go l.forward(far, near)
			return
		}
	}
	_ = near.Close()
}

func (l *link) forward(from, to net.Conn) {
	defer func() { _ = to.Close() }()
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		for l.stalled.Load() {
			<-time.After(10 * time.Millisecond)
		}
		if _, failed := to.Write(buffer[:n]); err != nil || failed != nil {
			return
		}
	}
}

func (l *link) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.open {
		_ = conn.Close()
	}
	l.down, l.open = down, nil
}

type closingDriver interface {
	sdk.Driver
	Close(context.Context) error
}

// rig is a driver with its own target, and the rights of the example's account.
type rig[D closingDriver] struct {
	sdktest.Harness
	driver    D
	request   sdk.ConfigureRequest
	newDriver func() D
}

// newRig configures a driver. more has further attributes of the target, each after a comma.
func newRig[D closingDriver](t sdktest.T, newDriver func() D, more string) *rig[D] {
	l := newLink(t)
	r := &rig[D]{driver: newDriver(), newDriver: newDriver, request: sdk.ConfigureRequest{
		Target: newName(), Node: "n1", Cluster: newName(), Generation: 2, StateDir: t.TempDir(),
		Config: fmt.Appendf(nil, `{"kubeconfig": %q%s}`, l.kubeconfig, more),
	}}
	r.Harness = sdktest.Harness{
		Stop: func(sdktest.T) { l.setDown(true) }, Start: func(sdktest.T) { l.setDown(false) },
		Slow:   func(_ sdktest.T, delay time.Duration) { l.stalled.Store(delay > 0) },
		Rounds: 1, Patience: patience,
	}
	r.reopen(t)
	return r
}

func (r *rig[D]) replace(t sdktest.T) D {
	failOn(t, r.driver.Close(t.Context()))
	r.driver = r.newDriver()
	return r.driver
}

func (r *rig[D]) reopen(t sdktest.T) D {
	failOn(t, r.replace(t).Configure(t.Context(), r.request))
	return r.driver
}
