package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

var (
	// schedulerRE matches the usual names of services that would do their work twice with a second instance.
	schedulerRE  = regexp.MustCompile(`(?i)(beat|cron|scheduler|clock)($|[_-])`)
	constraintRE = regexp.MustCompile(`^\s*(node\.hostname|node\.labels\.[\w.-]+)\s*(=|!)=\s*(\S+)\s*$`)
)

func (c *converter) writeService(s *service) {
	s.block = newBlock("service", s.name)
	c.writeArtifact(s)
	s.compute = s.block.add("compute", "docker")
	s.isSingle = c.knownImage(s).isStore || schedulerRE.MatchString(s.Name)
	if s.isSingle && !s.hasReplicas() && !s.isOneShot {
		c.noteHarmless(s.key(), "by its name or image it must run once, so a release first stops the old container")
	}
	tasks := c.writeProgram(s)
	c.writeContainer(s)
	writeResources(s)
	for _, p := range s.ports {
		b := s.block.add("port", p.name).set("number", strconv.Itoa(p.number)).flag("early", s.isEarly)
		b.flag("http", s.fetchOfTest() != nil && !c.hasHTTPCheck(s))
	}
	for _, number := range s.imagePorts {
		s.block.add("port", "tcp-"+strconv.Itoa(number)).set("number", strconv.Itoa(number)).flag("early", s.isEarly)
	}
	c.writeVolumes(s)
	c.writeFiles(s)
	if !s.isOneShot {
		c.writeHealth(s)
		c.writePublished(s)
		c.writeTraefikRoutes(s)
		c.writeCoolifyRoutes(s)
	}
	s.block.blocks = append(s.block.blocks, tasks...)
	c.writeStopTasks(s)
	c.writeDeploy(s)
	c.writeHostname(s)
	c.writeRestart(s)

	var waits []string
	for name := range inOrder(s.DependsOn) {
		waits = append(waits, c.service(name).name)
		if s.DependsOn[name].Condition == types.ServiceConditionStarted {
			c.note(s.key("depends_on", name), "each release waits until %s is healthy, not only started", name)
		}
	}
	s.block.set("depends_on", texts(waits)).flag("in_order", waits != nil).set("names", object(c.names(s), quote))
}

// writeRestart says what follows the end of the program. A service with clients must keep running.
func (c *converter) writeRestart(s *service) {
	if s.isOneShot {
		return
	}

	serves := func(b *block) bool {
		return strings.HasPrefix(b.head, "route ") || strings.HasPrefix(b.head, "health ")
	}
	if s.mayEnd() && !slices.ContainsFunc(s.block.blocks, serves) {
		s.block.flag("may_complete", true)
	}
	if s.neverRestarts() {
		c.note(s.key("restart"), "if it fails, a new container starts, without the files outside of volumes")
	}
}

var imageRE = regexp.MustCompile(`^\w+([-.:/@]-*\w+)*$`)

func writeResources(s *service) {
	limits := cmp.Or(s.Deploy.Resources.Limits, &types.Resource{})
	b := newBlock("resources")
	cores := cmp.Or(float32(limits.NanoCPUs), s.CPUS)
	if cores > 0 {
		b.set("cpu", fmt.Sprintf("%.0f", cores*1000))
	}
	memory := int64(cmp.Or(limits.MemoryBytes, s.MemLimit))
	b.text("memory", size(memory))
	s.compute.flag("swap", memory > 0)
	if !b.isEmpty() {
		s.block.blocks = append(s.block.blocks, b.flag("limits_only", true))
	}
}

// mayBeLoneWorker reports whether a service has no clients, and says nothing about several instances.
func (s *service) mayBeLoneWorker() bool {
	saysSo := s.isOneShot || s.hasReplicas() || s.Deploy.UpdateConfig != nil
	return !saysSo && !slices.ContainsFunc(s.ports, func(p *port) bool { return p.isUsed })
}

// writeDeploy sets how many instances run, where, and how they are replaced.
func (c *converter) writeDeploy(s *service) {
	s.isSingle = s.isSingle && !s.hasReplicas() && !s.isOneShot
	switch {
	case s.isOneShot:
		s.block.set("count", "0")
	case s.isGlobal():
		s.block.text("instances", "every_node")
	case s.GetScale() != 1 || c.IsSource: // like Compose, an apply starts a service that was scaled to 0
		s.block.set("count", strconv.Itoa(s.GetScale()))
	}
	if s.isSingle {
		s.block.text("instances", "single")
	} else if s.mayBeLoneWorker() && c.Existing[s.name].Compute.Driver == "" {
		c.note(s.key(), `in a release, the old container runs beside the new one. If it must run once, set `+
			`instances = "single"`)
	}
	if s.StopGracePeriod != nil || len(s.PreStop) > 0 {
		s.block.text("grace", duration(s.grace()+time.Duration(len(s.PreStop))*s.hookTime()))
	}
	if s.Deploy.Mode == "global-job" {
		c.noteBroken(s.key("deploy", "mode"), "not converted: its task runs on one node only")
	}
	for _, text := range s.Deploy.Placement.Constraints {
		m := constraintRE.FindStringSubmatch(text)
		if m == nil {
			c.noteBroken(s.key("deploy",
				"placement", "constraints", text), "not converted: label the nodes, and add a constraint")
			continue
		}
		b := s.block.add("constraint").text("attribute", strings.Replace(m[1], "node.hostname", "node.name", 1))
		if m[2] == "!" {
			b.text("operator", "!=")
		}
		b.text("value", m[3])
	}
	rollout := rolloutOf(s)
	if !rollout.isEmpty() {
		s.block.blocks = append(s.block.blocks, rollout)
	}
}

// The default of progress_deadline, which is also the limit of hold, and the default of hold.
const (
	defaultDeadline = 10 * time.Minute
	defaultHold     = time.Minute
)

// migrationTime is the start_deadline of a service with data. Compose never ends a container that starts slowly, and a
// new version may migrate the data first.
const migrationTime = time.Hour

func rolloutOf(s *service) *block {
	b := newBlock("rollout")
	update := cmp.Or(s.Deploy.UpdateConfig, &types.UpdateConfig{})
	step := *cmp.Or(update.Parallelism, new(uint64))
	switch {
	case s.isSingle, s.isOneShot, s.isGlobal():
	case update.Order == "stop-first" && s.GetScale() == 1:
		b.text("strategy", "recreate")
	case update.Order == "stop-first":
		b.text("strategy", "rolling").set("max_surge", "0").set("max_unavailable", strconv.FormatUint(max(step, 1), 10))
	case step > 0:
		b.text("strategy", "rolling").set("max_surge", strconv.FormatUint(step, 10))
	case len(s.ports) == 0: // it may be a worker, whose old version must not go on taking jobs
		b.text("keep_previous", "0s")
	}
	if update.Monitor > 0 {
		b.text("bake", duration(time.Duration(update.Monitor)))
	}
	start := startTime(s.HealthCheck)
	if s.isSingle && start > defaultHold {
		b.text("hold", duration(min(start, defaultDeadline)))
	}
	stopsFirst := update.Order == "stop-first" && s.GetScale() == 1 && !s.isGlobal()
	switch {
	case s.isSingle && s.hasData:
		b.text("start_deadline", duration(max(start, migrationTime)))
	case s.isSingle, stopsFirst && !s.isOneShot:
		b.text("start_deadline", duration(max(start, defaultDeadline)))
	case start > defaultDeadline:
		b.text("progress_deadline", duration(start))
	}
	return b
}
