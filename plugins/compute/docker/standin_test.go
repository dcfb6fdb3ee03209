package docker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// object is a JSON object in an answer of the engine.
type object = map[string]any

// standIn returns an engine that passes requests on to e. wrap may answer a request itself, and edit changes the JSON
// objects that e returns for GET.
func standIn(
	t *testing.T, e *dockertest.Engine, wrap func(http.Handler) http.Handler, edit func(path string, answer object),
) *dockertest.Engine {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "docker"})
	proxy.FlushInterval = -1
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(e.Endpoint, "unix://"))
	}}
	proxy.ModifyResponse = func(resp *http.Response) error {
		resp.Header.Del("Api-Version") // wrap may have set another one
		path := resp.Request.URL.Path
		if resp.StatusCode != http.StatusOK || !strings.HasSuffix(path, "/json") && !strings.HasSuffix(path, "/info") {
			return nil
		}
		body, err := io.ReadAll(resp.Body)
		var answer object
		if err == nil && json.Unmarshal(body, &answer) == nil {
			edit(path, answer)
			body, err = json.Marshal(answer)
		}
		resp.Body = io.NopCloser(bytes.NewReader(body))
		resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
		return err
	}
	socket := filepath.Join(t.TempDir(), "docker.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(wrap(proxy))
	_ = server.Listener.Close() // the one on the loopback address
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return &dockertest.Engine{Endpoint: "unix://" + socket, Address: e.Address, Gateway: e.Gateway, Dir: e.Dir, API: e.API}
}

var versionRE = regexp.MustCompile(`^/v1\.(\d+)/`)

// speaking makes an engine offer the API from version 1.least to 1.most, and passes requests on with version 1.behind.
func speaking(least, most, behind int) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Api-Version", fmt.Sprintf("1.%d", most))
			if m := versionRE.FindStringSubmatch(req.URL.Path); m != nil {
				if asked, _ := strconv.Atoi(m[1]); asked < least || asked > most {
					http.Error(w, "client version 1."+m[1]+" is not supported", http.StatusBadRequest)
					return
				}
				req.URL.Path = fmt.Sprintf("/v1.%d/%s", behind, req.URL.Path[len(m[0]):])
			}
			next.ServeHTTP(w, req)
		})
	}
}

// TestDocker29 uses a stand-in that follows the source of Docker 29: its first releases refuse an API below 1.44, API
// 1.52 has no addresses at the top of NetworkSettings, and API 1.53 says from where an image was pulled.
func TestDocker29(t *testing.T) {
	soak.Only(t)
	newest := startNewest(t)
	registry := startRegistry(t, newest, false)
	r := newRig(t, standIn(t, newest, speaking(44, 55, 51), func(path string, answer object) {
		if settings, ok := answer["NetworkSettings"].(object); ok {
			answer["NetworkSettings"] = object{"Ports": settings["Ports"], "Networks": settings["Networks"]}
		}
		if strings.Contains(path, "/images/") {
			delete(answer, "GraphDriver")
			if strings.Contains(path, "/pulled:") {
				answer["Identity"] = object{"Pull": []object{{"Repository": registry.Host + "/pulled"}}}
			}
		}
	}), "")
	spec := r.spec(
		`{"command": ["sh", "-c", "echo $INSTAR_INSTANCE >/tmp/index.html; exec httpd -f -p $INSTAR_PORT_HTTP -h /tmp"]}`)
	spec.Ports = []sdk.Port{{Name: "http"}}
	r.answers(r.create(spec))
	health := r.probe()
	waittest.Until(t, "Probe reports API 1.55", func() bool { return health().Attributes["api"] == "1.55" })

	// The registry does not have the pulled image any more, but that does not make it a local one.
	name := r.publish(registry, "pulled:1", "current")
	current, _ := r.resolve(name)
	variant(t, newest, name, "old")
	if got, _ := r.resolve(name); got != current {
		t.Errorf("Resolve gives %s, want the registry's %s", got, current)
	}
}

// TestSELinuxLabels uses a stand-in that says that it confines containers. The kernel stores labels without SELinux,
// too.
func TestSELinuxLabels(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	r := newRig(t, engine, "")
	managed, operators := t.TempDir(), t.TempDir()
	data, outside := filepath.Join(managed, "data"), filepath.Join(operators, "data")
	for _, err := range []error{
		os.WriteFile(data, nil, 0o600), os.WriteFile(outside, nil, 0o600),
		os.Symlink(operators, filepath.Join(managed, "link")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func() (sdk.Instance, []string) {
		spec := r.spec(waits)
		spec.Volumes = []sdk.Volume{{Path: "own", Source: managed, Managed: true}, {Path: "theirs", Source: operators}}
		spec.Mounts = []sdk.Mount{
			{Path: "etc/config", Data: []byte("c")}, {Path: "etc/secret", Data: []byte("s"), Secret: true},
		}
		i, own := r.create(spec), []string{data}
		for _, m := range r.container(spec.ID).Mounts {
			if m.Source != operators {
				own = append(own, m.Source)
			}
		}
		return i, own
	}
	wantLabels := func(want bool, paths ...string) {
		t.Helper()
		for _, path := range paths {
			if has := labelOf(path); strings.HasSuffix(has, containerLabel) != want {
				t.Errorf("%s has the label %q; want that of containers: %t", path, has, want)
			}
		}
	}
	blue, own := create()
	wantLabels(false, own...)

	r.shut()
	r.req.Config = targetOf(standIn(t, engine, speaking(40, 41, 41), func(path string, answer object) {
		if strings.HasSuffix(path, "/info") {
			answer["SecurityOptions"] = []string{"name=selinux"}
		}
	}), "")
	r.open()
	defer func() { // before the stand-in ends
		r.shut()
		r.req.Config = targetOf(engine, "")
		r.open()
	}()
	_, own = create()
	wantLabels(true, own...)
	wantLabels(false, operators, outside)
	if now := r.inspect(blue.ID); now.Fingerprint != blue.Fingerprint || len(now.Drift.Changes) > 0 {
		t.Errorf("the older instance has drifted: %+v", now.Drift)
	}
}

// Podman confines containers whenever its machine has SELinux, but says so only since version 4.6. dockerd confines
// them only if it says so.
func TestSELinuxOfTheMachine(t *testing.T) {
	soak.Only(t)
	needEngine(t)
	podman := startPodman(t)
	if _, err := podman.Busybox(t.Context(), podman.Local(image), nil); err != nil {
		t.Fatal(err)
	}
	const on, off = os.DevNull, "/no/selinux"
	defer docker.SetSELinuxSwitch(docker.SetSELinuxSwitch(off))
	for _, c := range []struct {
		name    string
		engine  *dockertest.Engine
		selinux string
		want    bool
	}{
		{"Podman with SELinux", podman, on, true},
		{"Podman without SELinux", podman, off, false},
		{"dockerd with SELinux", engine, on, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			docker.SetSELinuxSwitch(c.selinux)
			r, volume := newRig(t, c.engine, ""), t.TempDir()
			r.pinned = r.pin(c.engine.Local(image))
			spec := r.spec(waits)
			spec.Volumes = []sdk.Volume{{Path: "own", Source: volume, Managed: true}}
			r.create(spec)
			if label := labelOf(volume); strings.HasSuffix(label, containerLabel) != c.want {
				t.Errorf("the volume has the label %q; want that of containers: %t", label, c.want)
			}
		})
	}
}

const containerLabel = ":container_file_t:s0"

func labelOf(path string) string {
	label := make([]byte, 256)
	n, _ := unix.Lgetxattr(path, "security.selinux", label) // a file may have none
	return strings.TrimRight(string(label[:max(n, 0)]), "\x00")
}

// TestFirstHealthHasTheGateway uses an engine after its very first start.
func TestFirstHealthHasTheGateway(t *testing.T) {
	t.Parallel()
	needEngine(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var first sdk.Health
	_ = newRig(t, engine, "").driver.Probe(ctx, func(h sdk.Health) error { // ends with ctx
		if h.Healthy && !first.Healthy {
			first = h
			cancel()
		}
		return nil
	})
	if got := first.Attributes[sdk.NodeAddress]; !strings.HasSuffix(got, ".0.1") {
		t.Errorf("the first healthy report has the node's address %q, want the gateway of the bridge", got)
	}
}

func TestGatewayOf(t *testing.T) {
	t.Parallel()
	subnet, address := netip.MustParsePrefix, netip.MustParseAddr
	for want, subnets := range map[string][]network.IPAMConfig{
		sdk.NoNodeAddress: {{}},
		"172.17.0.1":      {{Subnet: subnet("172.17.0.0/16")}},
		"10.1.0.9":        {{Subnet: subnet("10.1.0.0/16"), Gateway: address("10.1.0.9")}},
		"10.1.5.0":        {{Subnet: subnet("10.1.0.0/16"), IPRange: subnet("10.1.5.0/24")}},
		"10.2.0.1":        {{Subnet: subnet("fd00::/64"), Gateway: address("fd00::1")}, {Subnet: subnet("10.2.0.0/16")}},
	} {
		if got := docker.GatewayOf(subnets); got != want {
			t.Errorf("%v has the gateway %s, want %s", subnets, got, want)
		}
	}
}
