package compose

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
)

// Docker's defaults, and instar's limit.
const (
	dockerCheckTime = 30 * time.Second
	dockerRetries   = 3
	maxFailures     = 100
)

// fetchRE matches a test that only fetches a URL of the container itself, and fails with an error status.
var fetchRE = regexp.MustCompile(`^(?:curl(?: -[sS]+)* (?:-[sS]*f[sS]*|--fail)(?: -[sS]+)*|` +
	`wget(?: -q| --quiet| --spider| -q?O ?(?:-|/dev/null))*) ` +
	`http://((?:localhost|127\.0\.0\.1)(?::(\d+))?)(/[\w./-]*)?(?: \|\| exit 1)?$`)

func timeOr(d *types.Duration, otherwise time.Duration) time.Duration {
	if d == nil || *d <= 0 {
		return otherwise
	}
	return time.Duration(*d)
}

func retriesOf(h *types.HealthCheckConfig) int {
	return int(min(cmp.Or(*cmp.Or(h.Retries, new(uint64)), dockerRetries), maxFailures))
}

// startTime returns how long Docker waits for a new container to become healthy.
func startTime(h *types.HealthCheckConfig) time.Duration {
	if h == nil {
		return 0
	}
	return timeOr(h.StartPeriod, 0) + time.Duration(retriesOf(h))*timeOr(h.Interval, 0)
}

func (s *service) healthTest() []string {
	if s.HealthCheck == nil {
		return nil
	}
	return s.HealthCheck.Test
}

// addImageHealth gives a service the HEALTHCHECK of its image, as far as the files do not replace it.
func (c *converter) addImageHealth(s *service) {
	image, isKnown := c.Images[s.name]
	if image.Health == nil {
		if isKnown && len(s.healthTest()) == 0 {
			s.HealthCheck = nil // options without a test
		}
		return
	}

	h := *cmp.Or(s.HealthCheck, &types.HealthCheckConfig{})
	h.Interval = cmp.Or(h.Interval, new(types.Duration(image.Health.Interval)))
	h.Timeout = cmp.Or(h.Timeout, new(types.Duration(image.Health.Timeout)))
	h.StartPeriod = cmp.Or(h.StartPeriod, new(types.Duration(image.Health.StartPeriod)))
	h.Retries = cmp.Or(h.Retries, new(uint64(image.Health.Retries)))
	s.HealthCheck = &h
}

func (c *converter) writeHealth(s *service) {
	h, test, at := s.HealthCheck, s.healthTest(), s.key("healthcheck", "test")
	isValid := len(test) == 0 || len(test) > 1 && (test[0] == "CMD" || test[0] == "CMD-SHELL")
	if !isValid && test[0] != "NONE" {
		c.note(at, "not converted: a list must begin with CMD or CMD-SHELL, and have a command")
	}
	if _, isKnown := c.Images[s.name]; h == nil && !isKnown && c.isAwaited(s, types.ServiceConditionHealthy) {
		h = &types.HealthCheckConfig{} // under Compose, that works only with a HEALTHCHECK
	}
	if h == nil || h.Disable || !isValid {
		if len(s.ports) > 0 && s.ports[0].isUsed { // otherwise requests could come before the program listens
			c.writePortCheck(s, s.ports[0].number)
		}
		return
	}
	if output, fails := c.Failing[s.Name]; fails {
		c.noteBroken(s.key("healthcheck"), "it fails under Compose now: %.200s. instar sends no client to such a "+
			"container. Before you run down, mend the test, or set disable: true", oneLine(output))
	}
	b := c.healthBlock(s, at, test).flag("keep_unhealthy", true)
	b.text("interval", duration(min(max(timeOr(h.Interval, dockerCheckTime), 100*time.Millisecond), time.Hour)))
	b.text("timeout", duration(min(timeOr(h.Timeout, dockerCheckTime), time.Hour)))
	if retriesOf(h) != dockerRetries {
		b.set("failures", strconv.Itoa(retriesOf(h)))
	}
}

// writePortCheck adds a check that the compose file does not have. A project runs under Compose although nothing can
// reach one of its published ports. A data store may listen on its loopback interface while it creates its data.
func (c *converter) writePortCheck(s *service, number int) {
	isPublished := slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool { return int(p.Target) == number })
	isStore := c.knownImage(s).isStore
	c.noteHarmless(s.key(), "it has no healthcheck, so a release waits until it listens at port %d", number)
	s.block.add("health", "tcp").text("port", s.portName(number)).
		flag("allow_loopback", isPublished && !isStore).flag("allow_closed", !isStore).flag("keep_unhealthy", true)
}

// fetchOfTest returns the groups of fetchRE if the test of a service only requests a page at its only port.
func (s *service) fetchOfTest() []string {
	test := s.healthTest()
	if len(test) < 2 || len(s.ports) != 1 || !s.ports[0].isUsed {
		return nil
	}

	m := fetchRE.FindStringSubmatch(strings.Join(test[1:], " "))
	if len(m) < 3 || strconv.Itoa(s.ports[0].number) != cmp.Or(m[2], "80") {
		return nil
	}
	return m
}

// hasHTTPCheck reports whether the node checks a service from outside now. That stays, because its image may lack the
// program of its test.
func (c *converter) hasHTTPCheck(s *service) bool {
	isHTTP := func(h core.HealthCheck) bool { return h.Type == core.CheckHTTP }
	return slices.ContainsFunc(c.Existing[s.name].Health, isHTTP)
}

func (c *converter) healthBlock(s *service, at key, test []string) *block {
	if len(test) == 0 {
		return s.block.add("health", "command") // that of the image
	}
	command := test[1:]
	if m := s.fetchOfTest(); m != nil && c.hasHTTPCheck(s) {
		c.noteHarmless(at, "the node sends this request itself, from outside of the container")
		return s.block.add("health", "http").text("port", s.portName(s.ports[0].number)).text("path", m[3]).
			set("headers", object(map[string]string{"Host": m[1]}, quote))
	}
	if test[0] == "CMD-SHELL" {
		command = append([]string{"/bin/sh", "-c"}, command...)
	}
	command = c.moveSecrets(s, at, command)
	if slices.ContainsFunc(command, c.hasSecret) {
		command = c.throughShell(s, at, command)
	}
	return s.block.add("health", "command").set("command", c.arguments(s, command))
}
