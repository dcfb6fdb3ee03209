// Command policy measures the evaluation of policies: run `make bench-policy` in the root of the repository. instar
// and Open Policy Agent check 1,000 services with 100 policies, in turn and on one core each. The rules are the same,
// in CEL and in Rego, and both must find the same violations. Open Policy Agent runs in a separate program, and its
// input is parsed before the measurement.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/e2e/bench/report"
)

func main() {
	rounds := flag.Int("rounds", 15, "how often each side is measured")
	services := flag.Int("services", 1000, "number of services to evaluate")
	peer := flag.String("opa", "build/bench-opa", "the program that uses Open Policy Agent")
	report.ParseFlags("-rounds 1 -services 20")
	if err := run(*rounds, *services, *peer); err != nil {
		fmt.Fprintln(os.Stderr, "bench policy:", err)
		os.Exit(1)
	}
}

// shape is a rule in both languages. %d is the number of the policy.
type shape struct{ cel, rego string }

var shapes = []shape{
	{`service.artifact.source.startsWith('registry.example/')`, `startswith(input.artifact.source, "registry.example/")`},
	{`service.count >= %d`, `input.count >= %d`},
	{
		`service.resources.memory > 0 && service.resources.memory <= %d000000`,
		`input.resources.memory > 0; input.resources.memory <= %d000000`,
	},
	{`service.health.exists(h, h.type == 'http')`, `some h in input.health; h.type == "http"`},
	{`service.env.all(e, e.name != 'DEBUG_%d')`, `every e in input.env { e.name != "DEBUG_%d" }`},
	{`service.ports.all(p, p.number != %d)`, `every p in input.ports { p.number != %d }`},
	{`service.compute.config.user != 'user-%d'`, `input.compute.config.user != "user-%d"`},
	{`service.routes.all(r, r.tls || r.protocol == 'tcp')`, `every r in input.routes { secure(r) }`},
	{`service.name != 'service-%d'`, `input.name != "service-%d"`},
	{
		`service.artifact.digest.startsWith('sha256:') && service.rollout.strategy in ['blue_green', 'rolling']`,
		`startswith(input.artifact.digest, "sha256:"); input.rollout.strategy in {"blue_green", "rolling"}`,
	},
}

const policies = 100

func written(pattern string, n int) string {
	if strings.Contains(pattern, "%d") {
		return fmt.Sprintf(pattern, n)
	}
	return pattern
}

func celPolicies() []core.Policy {
	out := make([]core.Policy, policies)
	for i := range out {
		out[i] = core.Policy{Name: fmt.Sprintf("p%02d", i), Spec: core.PolicySpec{
			Level: core.PolicyDenies, Message: "no", Require: written(shapes[i%len(shapes)].cel, i),
		}}
	}
	return out
}

func regoPolicies() string {
	var b strings.Builder
	b.WriteString("package bench\n\nsecure(r) if r.tls\n\nsecure(r) if r.protocol == \"tcp\"\n\n")
	for i := range policies {
		fmt.Fprintf(&b, "kept_%02d if { %s }\n\nviolations contains \"p%02d\" if not kept_%02d\n\n",
			i, written(shapes[i%len(shapes)].rego, i), i, i)
	}
	return b.String()
}

func service(i int) policy.Service {
	return policy.Service{Name: fmt.Sprintf("service-%d", i), Declared: policy.State{Count: i%97 + 4, Spec: &core.Spec{
		Artifact: core.Artifact{
			Source: fmt.Sprintf("registry.example/team-%d/app-%d:1.%d", i%20, i, i%7), Digest: core.DigestBytes([]byte{byte(i)}),
		},
		Compute: core.Compute{
			Driver: "docker", Config: []byte(fmt.Sprintf(`{"user":"user-%d","read_only":true,"cap_drop":["ALL"]}`, i)),
		},
		Ports:     []core.Port{{Name: "admin", Number: 9000 + i%50}, {Name: "http", Number: 8080}},
		Resources: core.Resources{CPU: 500, Memory: 64 << 20},
		Env:       map[string]string{"MODE": "production", "REGION": "eu", "LOG": "info", fmt.Sprintf("DEBUG_%d", i): "1"},
		Health: []core.HealthCheck{
			{Type: core.CheckTCP, Port: "admin"}, {Type: core.CheckHTTP, Port: "http", Path: "/healthz"},
		},
		Routes: []core.RouteSpec{
			{Name: fmt.Sprintf("route-%d", i), Listen: ":443", Protocol: core.ProtocolHTTP, TLS: &core.TLS{}, Port: "http"},
		},
		Rollout: core.RolloutSpec{Strategy: core.StrategyBlueGreen},
	}}}
}

// document returns a service as input for Open Policy Agent, with the field names of conditions.
func document(s *policy.Service) map[string]any {
	spec := s.Declared.Spec
	var env, ports, health, routes []map[string]any
	for name, value := range spec.Env {
		env = append(env, map[string]any{"name": name, "value": value})
	}
	for _, p := range spec.Ports {
		ports = append(ports, map[string]any{"name": p.Name, "number": p.Number})
	}
	for _, h := range spec.Health {
		health = append(health, map[string]any{"type": h.Type, "port": h.Port, "path": h.Path})
	}
	for _, r := range spec.Routes {
		routes = append(routes, map[string]any{"name": r.Name, "protocol": r.Protocol, "tls": r.TLS != nil})
	}
	return map[string]any{
		"name": s.Name, "count": s.Declared.Count, "artifact": spec.Artifact, "compute": spec.Compute,
		"resources": spec.Resources,
		"env":       env, "ports": ports, "health": health, "routes": routes,
		"rollout": map[string]any{"strategy": spec.Rollout.Strategy},
	}
}

func run(rounds, count int, program string) error {
	runtime.GOMAXPROCS(1)
	question := &policy.Question{
		Now: time.Unix(1e9, 0), Change: &policy.Change{Verb: "apply"}, Services: make([]policy.Service, count),
	}
	documents := make([]map[string]any, count)
	for i := range question.Services {
		question.Services[i] = service(i)
		documents[i] = document(&question.Services[i])
	}
	peer, err := start(program, documents)
	if err != nil {
		return err
	}
	defer peer.stop()
	begin := cpuTime()
	set := policy.Compile(celPolicies())
	compiled := cpuTime() - begin
	if broken := set.Broken(); len(broken) > 0 {
		return fmt.Errorf("policies are broken: %v", broken)
	}
	var ours, theirs []float64
	for range rounds {
		theirTime, found, err := peer.round()
		if err != nil {
			return err
		}
		begin := cpuTime()
		verdicts := set.Evaluate(question)
		ours, theirs = append(ours, (cpuTime()-begin).Seconds()*1000), append(theirs, theirTime)
		if mine := namesOf(verdicts); !slices.Equal(mine, found) {
			return fmt.Errorf("the two find different violations: %d and %d", len(mine), len(found))
		}
		runtime.GC()
	}
	name := fmt.Sprintf("%d services, %d policies", count, policies)
	return report.Write(os.Stdout, "policy", []report.Row{
		{Case: name, Subject: "instar", Metric: "CPU time", Value: report.Median(ours), Unit: "ms"},
		{Case: name, Subject: "instar", Metric: "compile", Value: compiled.Seconds() * 1000, Unit: "ms"},
		{Case: name, Subject: "Open Policy Agent", Metric: "CPU time", Value: report.Median(theirs), Unit: "ms"},
		{Case: name, Subject: "Open Policy Agent", Metric: "compile", Value: peer.compiled, Unit: "ms"},
	})
}

// cpuTime returns the CPU time of this process. Other load on the machine has no influence on it.
func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func namesOf(verdicts []core.PolicyVerdict) []string {
	names := make([]string, len(verdicts))
	for i := range verdicts {
		names[i] = verdicts[i].Service + "/" + verdicts[i].Policy
	}
	slices.Sort(names)
	return names
}

// peer is the process that runs Open Policy Agent. It reads a line for each round, and answers with a line.
type peer struct {
	command  *exec.Cmd
	in       io.WriteCloser
	out      *bufio.Reader
	compiled float64 // ms
}

func start(program string, documents []map[string]any) (*peer, error) {
	p := &peer{command: exec.Command(program)}
	p.command.Stderr, p.command.Env = os.Stderr, append(os.Environ(), "GOMAXPROCS=1")
	var err error
	p.in, err = p.command.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := p.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = bufio.NewReader(out)
	if err := p.command.Start(); err != nil {
		return nil, fmt.Errorf("%w (make bench-policy builds it)", err)
	}
	if err := json.NewEncoder(p.in).Encode(map[string]any{"module": regoPolicies(), "services": documents}); err != nil {
		return nil, errors.Join(err, p.command.Wait())
	}
	answer, err := p.read()
	p.compiled = answer.Milliseconds
	return p, err
}

type answer struct {
	Milliseconds float64
	Violations   []string
}

func (p *peer) read() (a answer, err error) {
	line, err := p.out.ReadBytes('\n')
	if err != nil {
		return a, fmt.Errorf("the peer has ended: %w", err)
	}
	err = json.Unmarshal(line, &a)
	return a, err
}

func (p *peer) round() (milliseconds float64, found []string, err error) {
	if _, err := fmt.Fprintln(p.in); err != nil {
		return 0, nil, err
	}
	a, err := p.read()
	return a.Milliseconds, a.Violations, err
}

func (p *peer) stop() {
	_ = p.in.Close()
	_ = p.command.Wait()
}
