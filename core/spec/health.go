package spec

import (
	"cmp"
	"fmt"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"golang.org/x/net/http/httpguts"

	"github.com/instarhq/instar/core"
)

var healthSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "port"},
	{Name: "path"},
	{Name: "status"},
	{Name: "headers"},
	{Name: "command"},
	{Name: "interval"},
	{Name: "timeout"},
	{Name: "healthy_for"},
	{Name: "failures"},
	{Name: "allow_loopback"},
	{Name: "allow_closed"},
	{Name: "keep_unhealthy"},
}}

var checkTypes = []string{string(core.CheckHTTP), string(core.CheckTCP), string(core.CheckCommand)}

const (
	defaultInterval   = 5 * time.Second
	defaultTimeout    = 2 * time.Second
	defaultHealthyFor = 5 * time.Second
	defaultFailures   = 3
)

func (s *serviceDecoder) health() {
	s.spec.MayComplete = s.flag("may_complete")
	usual := core.HealthCheck{Interval: core.Duration(defaultInterval), Failures: defaultFailures}
	s.spec.Health = s.checks(s.content.Blocks.OfType("health"), usual, s.at("health"))
}

// checks reads health checks, or the probes of an ensemble. usual has their defaults.
func (s *serviceDecoder) checks(blocks hcl.Blocks, usual core.HealthCheck, at []string) (checks []core.HealthCheck) {
	for i, block := range blocks {
		typ := core.CheckType(block.Labels[0])
		f := s.read(block, healthSchema, below(at, strconv.Itoa(i))...)
		if !slices.Contains(checkTypes, string(typ)) {
			s.addError("Unknown kind of health check", unknownCheckType(typ), block.LabelRanges[0])
			continue
		}
		check := core.HealthCheck{
			Type:       typ,
			Path:       f.text("path", ""),
			Status:     f.integers("status"),
			Headers:    f.textMap("headers"),
			Interval:   f.duration("interval", usual.Interval.Std(), false),
			Timeout:    f.duration("timeout", defaultTimeout, false),
			HealthyFor: f.duration("healthy_for", 0, false),
			Failures:   f.positive("failures", usual.Failures),
		}
		check.AllowLoopback, check.AllowClosed = f.flag("allow_loopback"), f.flag("allow_closed")
		check.KeepUnhealthy = f.flag("keep_unhealthy")
		if typ != core.CheckCommand || f.given("port") {
			check.Port = s.portOf(f)
		}
		if attr, ok := f.content.Attributes["command"]; ok {
			s.places.put(attr.Expr.Range(), below(at, strconv.Itoa(i), "command")...)
			check.Command = s.words(attr)
		}
		checks = append(checks, check)
	}
	return checks
}

func unknownCheckType(typ core.CheckType) string {
	return fmt.Sprintf(`%q is not a kind of health check. Use "http", "tcp" or "command".%s`,
		typ, suggest(string(typ), checkTypes))
}

func normaliseHealth(h *core.HealthCheck, strategy core.Strategy) {
	healthyFor := defaultHealthyFor
	if strategy == core.StrategyRecreate {
		healthyFor = singleHealthyFor
	}
	if h.Type == core.CheckHTTP {
		h.Path = cmp.Or(h.Path, defaultPath)
	}
	h.Status = normalStatus(h.Status)
	h.Command = sorted(h.Command, nil)
	h.Headers = normalHeaders(h.Headers)
	h.Interval = defaulted(h.Interval, defaultInterval)
	h.Timeout = defaulted(h.Timeout, defaultTimeout)
	h.HealthyFor = defaulted(h.HealthyFor, healthyFor)
	h.Failures = cmp.Or(h.Failures, defaultFailures)
}

func normalHeaders(headers map[string]string) map[string]string {
	if len(headers) == 0 {
		return nil
	}
	out := make(map[string]string, len(headers))
	for _, name := range keysOf(headers) {
		out[textproto.CanonicalMIMEHeaderKey(name)] = headers[name]
	}
	return out
}

func normalStatus(status []int) []int {
	return slices.Compact(sorted(status, cmp.Compare[int]))
}

func (s *serviceChecker) health() {
	if s.spec.MayComplete && len(s.spec.Routes) > 0 {
		s.fault("Must keep running", "A service with a route cannot have may_complete: nothing would answer its requests.",
			"may_complete")
	}

	for i, h := range s.spec.Health {
		s.healthCheck(h, func(name string) []string { return []string{"health", strconv.Itoa(i), name} })
	}
}

func (s *serviceChecker) healthCheck(h core.HealthCheck, at func(name string) []string) {
	s.healthProbe(&h, at)
	s.status(h.Status, at("status")...)
	s.duration("interval", h.Interval, 100*time.Millisecond, time.Hour, at("interval")...)
	s.duration("timeout", h.Timeout, time.Millisecond, time.Hour, at("timeout")...)
	s.duration("healthy_for", h.HealthyFor, time.Millisecond, 24*time.Hour, at("healthy_for")...)
	if h.HealthyFor >= s.spec.Rollout.ProgressDeadline {
		s.fault("Rollouts would always fail",
			fmt.Sprintf(
				"An instance must pass its check for %s (healthy_for), but a rollout fails after %s (progress_deadline).",
				h.HealthyFor, s.spec.Rollout.ProgressDeadline), at("healthy_for")...)
	}
	if h.Failures < 1 || h.Failures > 100 {
		s.fault("Out of range", fmt.Sprintf("failures must be between 1 and 100, not %d.", h.Failures), at("failures")...)
	}
}

// healthProbe checks the attributes that depend on the kind of a check.
func (s *serviceChecker) healthProbe(h *core.HealthCheck, at func(name string) []string) {
	if h.AllowLoopback && h.Type != core.CheckTCP {
		s.fault("Only for TCP", `Only health "tcp" has allow_loopback.`, at("allow_loopback")...)
	}
	if h.AllowClosed && h.Type != core.CheckTCP {
		s.fault("Only for TCP", `Only health "tcp" has allow_closed.`, at("allow_closed")...)
	}

	isForHTTP := h.Path != "" || len(h.Status) > 0 || len(h.Headers) > 0
	switch h.Type {
	case core.CheckHTTP:
		s.requestPath(h.Path, at("path")...)
		for _, name := range keysOf(h.Headers) {
			if value := h.Headers[name]; !httpguts.ValidHeaderFieldName(name) ||
				!httpguts.ValidHeaderFieldValue(value) || name == "Host" && !httpguts.ValidHostHeader(value) {
				s.fault("Invalid header", fmt.Sprintf("%q with the value %q is not a valid HTTP header.", name, value),
					at("headers")...)
			}
		}
	case core.CheckTCP:
		if isForHTTP {
			s.fault("Not for TCP", "A tcp check only opens a connection. path, status and headers are for http checks.",
				at("type")...)
		}
	case core.CheckCommand:
		if isForHTTP || h.Port != "" {
			s.fault("Not for a command",
				"A command check only runs its command. It has no port, path, status or headers.", at("type")...)
		}
		s.healthCommand(h.Command, at("command"))
		return
	default:
		s.fault("Unknown kind of health check", unknownCheckType(h.Type), at("type")...)
	}
	if len(h.Command) > 0 {
		s.fault("Only for a command", `Only health "command" has a command.`, at("command")...)
	}
	if !s.hasPort(h.Port) {
		s.fault("Unknown port", s.unknownPort(h.Port), at("port")...)
	}
}

func (s *serviceChecker) healthCommand(command, at []string) {
	if len(command) > 0 && command[0] == "" {
		s.fault("Empty command", "The first element of command must be the program.", at...)
	}
	for _, word := range command {
		switch {
		case strings.ContainsRune(word, 0):
			s.fault("Invalid value", "An argument cannot hold a NUL character.", at...)
		case len(serviceValuesIn(word)) > 0:
			s.fault("Another service",
				"A health check tests its own instance, so its command cannot use the address of another service.", at...)
		}
		s.placeholders(word, at...)
	}
}

// requestPath checks the target of an HTTP request: a path with an optional query.
func (s *serviceChecker) requestPath(p string, at ...string) {
	if !strings.HasPrefix(p, "/") || len(p) > 4096 ||
		strings.ContainsFunc(p, func(r rune) bool { return r <= ' ' || r == '#' || r > '~' }) {
		s.fault("Invalid path",
			fmt.Sprintf("%q is not a valid path for a request. It must begin with /, and cannot contain spaces, # or "+
				"characters outside ASCII. Write those as %%XX.", p), at...)
	}
}

func (s *serviceChecker) status(status []int, at ...string) {
	for _, code := range status {
		if code < 100 || code > 599 {
			s.fault("Out of range", fmt.Sprintf("An HTTP status must be between 100 and 599, not %d.", code), at...)
		}
	}
}

func (f *flattener) healthCheck(at string, h *core.HealthCheck) {
	f.word(at+".type", string(h.Type))
	f.word(at+".port", h.Port)
	f.word(at+".path", quoted(h.Path))
	f.status(at+".status", h.Status)
	f.headers(at+".headers", h.Headers)
	for n, word := range h.Command {
		f.add(fmt.Sprintf("%s.command[%d]", at, n), quote(word))
	}
	f.duration(at+".interval", h.Interval)
	f.duration(at+".timeout", h.Timeout)
	f.duration(at+".healthy_for", h.HealthyFor)
	f.number(at+".failures", int64(h.Failures))
	f.word(at+".allow_loopback", when(h.AllowLoopback, "true"))
	f.word(at+".allow_closed", when(h.AllowClosed, "true"))
	f.word(at+".keep_unhealthy", when(h.KeepUnhealthy, "true"))
}

func (f *flattener) status(path string, status []int) {
	words := make([]string, len(status))
	for i, code := range status {
		words[i] = strconv.Itoa(code)
	}
	f.word(path, strings.Join(words, " "))
}

const defaultPath = "/"

func (f *flattener) health(s *core.Spec) {
	f.word("may_complete", when(s.MayComplete, "true"))
	for i := range s.Health {
		f.healthCheck(fmt.Sprintf("health[%d]", i), &s.Health[i])
	}
}
