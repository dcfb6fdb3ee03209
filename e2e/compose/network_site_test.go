package compose

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// networkSite is a LAN without a way out. It has machines with an engine each, a DNS server, and a neighbour.
type networkSite struct {
	*testing.T
	*node.Cluster
	lab       *lab.Lab
	engines   []*dockertest.Engine
	dir       string
	project   string // a copy of testdata/compose/network
	neighbour *http.Client
}

type engineStarter func(ctx context.Context, options ...string) (*dockertest.Engine, error)

func newNetworkSite(t *testing.T, machines int, start engineStarter) *networkSite {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })

	s := &networkSite{T: t, dir: dir, project: filepath.Join(dir, "shop")}
	harness.FailOn(t, os.CopyFS(s.project, os.DirFS("testdata/compose/network")))
	s.write("shop/.env", "RELEASE=1")

	s.lab, err = lab.New(t.Context(), machines+1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, s.lab.Close()) })
	s.neighbour = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: s.lab.Dial}}
	s.serveDNS(machines + 1)

	for i := 1; i <= machines; i++ {
		engine, err := start(context.Background(), "--dns", s.lab.Address(machines+1))
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
		s.engines = append(s.engines, engine)

		s.run(s.lab.Enter(i, []string{"ip", "link", "set", "eth0", "netns", engine.Namespace()}))
		s.shell(i, "ip address add "+s.lab.Address(i)+"/24 dev eth0; ip link set eth0 up; "+
			"ip link add nowhere up type bridge; ip route replace default dev nowhere")
	}
	s.loadImages()
	return s
}

func (s *networkSite) write(name, text string) string {
	s.Helper()
	path := filepath.Join(s.dir, name)
	harness.FailOn(s.T, os.WriteFile(path, []byte(text+"\n"), 0o644))
	return path
}

func (s *networkSite) run(command []string) string {
	s.Helper()
	return harness.Execute(s.T, command[0], command[1:]...)
}

// shell runs a script in the network of machine i, from 1.
func (s *networkSite) shell(i int, script string) string {
	s.Helper()
	return s.run(harness.BesideEngine(s.engines[i-1])([]string{"sh", "-ec", script}))
}

// serveDNS runs the only resolver of the machines. It knows mail.test.
func (s *networkSite) serveDNS(host int) {
	conn, err := s.lab.ListenUDP(s.Context(), host, s.lab.Address(host)+":53")
	harness.FailOn(s.T, err)
	s.Cleanup(func() { _ = conn.Close() })
	s.write("resolv.conf", "nameserver "+s.lab.Address(host))

	server := dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer := new(dns.Msg).SetReply(question)
		answer.RecursionAvailable = true
		if q := question.Question[0]; q.Name != "mail.test." {
			answer.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}
			answer.Answer = []dns.RR{&dns.A{Hdr: header, A: net.IPv4(192, 0, 2, 25)}}
		}
		_ = w.WriteMsg(answer)
	})}
	go func() { _ = server.ActivateAndServe() }()
}

// loadImages gives the images to the first engine.
func (s *networkSite) loadImages() {
	file := func(path, source string) dockertest.File {
		data, err := os.ReadFile(source)
		harness.FailOn(s.T, err)
		return dockertest.File{Path: path, Data: data, Mode: 0o755}
	}

	program := filepath.Join(s.dir, "sibling")
	s.run([]string{"env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "./apps/sibling"})
	for name, change := range map[string]string{
		"sibling": "WORKDIR /", "store": "EXPOSE 7001", "postgres": `CMD ["serve", "rows", ":5432"]`,
	} {
		_, err := s.engines[0].Import(s.Context(), s.image(name), []dockertest.File{file("sibling", program)},
			`ENTRYPOINT ["/sibling"]`, change)
		harness.FailOn(s.T, err)
	}

	nginx := need.Program(s, "nginx")
	files := []dockertest.File{file("nginx", nginx), {Path: "var/lib/nginx/.keep"}}
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(s.run([]string{"ldd", nginx}), -1) {
		files = append(files, file(library[1:], library))
	}
	_, err := s.engines[0].Busybox(s.Context(), s.image("nginx"), files, `CMD ["/nginx"]`)
	harness.FailOn(s.T, err)
}

func (s *networkSite) image(name string) string {
	if local := s.engines[0].Local(name); local != name {
		return local + ":1"
	}
	return "127.0.0.1:1/" + name + ":1"
}

func (s *networkSite) dockerCompose(args ...string) {
	s.Helper()
	command := exec.Command(need.Program(s, "docker-compose"), args...)
	command.Dir, command.Env = s.project, []string{"DOCKER_HOST=" + s.engines[0].Endpoint, "HOME=" + s.dir}
	if out, err := command.CombinedOutput(); err != nil {
		s.Fatalf("docker-compose %v: %v\n%s", args, err, out)
	}
}

// onMachine returns the command line that runs a command on machine i, with its resolver.
func (s *networkSite) onMachine(i int, command []string) []string {
	return harness.BesideEngine(s.engines[i-1])(append([]string{
		"unshare", "--mount", "--propagation=slave", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`,
		filepath.Join(s.dir, "resolv.conf"),
	}, command...))
}

// startInstar runs a node on each machine. Its target has an address in the LAN.
func (s *networkSite) startInstar() {
	var err error
	s.Cluster, err = node.StartCluster(s.Context(), node.ClusterOptions{
		Bin: harness.Built.Bin, Dir: s.dir, Voters: len(s.engines), Host: s.lab.Address, Port: 4748, Wrap: s.onMachine,
		NodeConfig: func(i int) string {
			return fmt.Sprintf("compute \"docker\" \"local\" {\n endpoint = %q\n address = \"ADDRESS\"\n}\n"+
				"traffic \"proxy\" \"local\" {}\ndata_dir = \"%s/n%d\"", s.engines[i-1].Endpoint, s.dir, i)
		},
	})
	s.Cleanup(func() {
		if s.Failed() {
			status, _ := s.Nodes[0].CLI(context.Background(), "status")
			s.Log(status)
		}
		if err := s.Teardown(context.Background()); err != nil {
			s.Error(err)
		}
		node.KeepLogs(s, s.Nodes...)
	})
	harness.FailOn(s.T, err)
}

func (s *networkSite) instar(args ...string) string {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), harness.Patience)
	defer cancel()
	out, err := s.Nodes[0].CLI(ctx, args...)
	if err != nil && args[0] != "status" { // it fails for problems
		s.Fatalf("instar %v: %v\n%s", args, err, out)
	}
	s.Logf("instar %v:\n%s", args, out)
	return out
}

func (s *networkSite) wantText(out string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			s.Errorf("%q is missing in:\n%s", text, out)
		}
	}
}

// ask returns what the neighbour gets at PORT/PATH of the first machine, without the cause of a failure.
func (s *networkSite) ask(page string) (answer, cause string) {
	text, err := harness.Visit(s.neighbour, "http://"+s.lab.Address(1)+":"+page)
	if err != nil {
		return "failed", err.Error()
	}
	answer, cause, _ = strings.Cut(text, ":")
	return answer, cause
}

// outsider declares a service on the first node that calls on request, with a route at a port.
func (s *networkSite) outsider(name string, port int, attributes string) string {
	return s.write(name+".hcl", fmt.Sprintf(`service %q {
  %s
  artifact { source = %q }
  compute "docker" { command = ["serve", %[1]q, ":80"] }
  port "http" { number = 80 }
  route %[1]q { listen = ":%[4]d" }
  health "http" { healthy_for = "100ms" }
  rollout { bake = "0s" }
  %[5]s
}`, name, attributes, s.image("sibling"), port, onNode("n1")))
}

func onNode(name string) string {
	return fmt.Sprintf("constraint {\n attribute = \"node.name\"\n value = %q\n}", name)
}
