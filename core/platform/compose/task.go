package compose

import (
	"cmp"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// oneShotRE matches the usual names of services that end.
var oneShotRE = regexp.MustCompile(
	`(?i)(^|[_-])(migrat[a-z]*|init|initdb|setup|seed|bootstrap|create-?buckets?|collectstatic|configurator)($|[_-])`)

func (c *converter) checkDependencies() error {
	for _, s := range c.services {
		for name, d := range inOrder(s.DependsOn) {
			at := s.key("depends_on", name)
			switch {
			case c.service(name) == nil && d.Required:
				return c.positions.find(at).errorf("no service named %q; if it has a profile, use -profile", name)
			case c.service(name) == nil:
				delete(s.DependsOn, name)
			case c.waitsFor(c.service(name), s, map[*service]bool{}):
				return c.positions.find(at).errorf("%s and %s wait for each other", s.Name, name)
			case d.Restart && len(s.Links) == 0 && s.NetworkMode == "":
				c.note(at.with("restart"), "not converted: the program must connect again when %s is replaced", name)
			}
		}
	}
	return nil
}

// waitsFor reports whether a service depends on another one, also through others.
func (c *converter) waitsFor(s, other *service, seen map[*service]bool) bool {
	if s == nil || seen[s] {
		return false
	}
	seen[s] = true
	for name := range s.DependsOn {
		if name == other.Name || c.waitsFor(c.service(name), other, seen) {
			return true
		}
	}
	return false
}

func (c *converter) dependents(s *service) []*service {
	return slices.DeleteFunc(slices.Clone(c.services), func(d *service) bool {
		return d.DependsOn[s.Name].Condition == ""
	})
}

func (c *converter) isAwaited(s *service, condition string) bool {
	return slices.ContainsFunc(c.services, func(d *service) bool { return d.DependsOn[s.Name].Condition == condition })
}

func (s *service) restart() string {
	if s.Deploy.RestartPolicy != nil {
		return cmp.Or(s.Deploy.RestartPolicy.Condition, "any")
	}
	return s.Restart
}

func (s *service) neverRestarts() bool {
	return s.restart() == types.RestartPolicyNo || s.restart() == "none"
}

// mayEnd reports whether Compose leaves a container alone that has exited with 0.
func (s *service) mayEnd() bool {
	return s.neverRestarts() || s.restart() == "" || strings.HasPrefix(s.restart(), types.RestartPolicyOnFailure)
}

// findTasks marks the services that end, and makes them tasks of a dependent where that is the same.
func (c *converter) findTasks() {
	for _, s := range c.services {
		mayEnd, isNever := s.mayEnd(), s.neverRestarts()
		serves := len(s.Ports)+len(s.Expose) > 0 || c.isAwaited(s, types.ServiceConditionHealthy) ||
			strings.Contains(s.Name, "worker")
		switch {
		case c.isAwaited(s, types.ServiceConditionCompletedSuccessfully) || strings.HasSuffix(s.Deploy.Mode, "-job"):
			s.isOneShot = true
		case mayEnd && !serves && (oneShotRE.MatchString(s.Name) || isNever && s.Extensions["x-exclude_from_hc"] == true):
			s.isOneShot = true
			c.note(s.key(), "it seems to end, so it is a task. If it keeps running, give it restart: always")
		}
		if s.isOneShot && len(s.Ports)+len(s.routers) > 0 {
			c.noteBroken(s.key("ports"), "not converted: a task has no ports and no routes")
		}
	}
	for more := true; more; {
		more = slices.ContainsFunc(slices.Clone(c.services), c.mergeTask)
	}

	c.result.Awaited = map[string][]string{}
	for _, task := range c.services {
		for _, s := range c.services {
			if task.isOneShot && c.waitsFor(s, task, map[*service]bool{}) {
				c.result.Awaited[task.name] = append(c.result.Awaited[task.name], s.name)
			}
		}
	}
}

// mergeTask makes a one-shot service a task of one of its dependents, for which the others then wait.
func (c *converter) mergeTask(task *service) bool {
	if !task.isOneShot || len(task.Command) == 0 || slices.ContainsFunc(task.Command, c.hasSecret) {
		return false
	}
	dependents := c.dependents(task)
	host := first(dependents, func(d *service) bool {
		return !d.isOneShot && c.canRun(d, task) &&
			!slices.ContainsFunc(dependents, func(other *service) bool { return c.waitsFor(d, other, map[*service]bool{}) })
	})
	if host == nil {
		return false
	}
	for _, d := range dependents {
		if d != host {
			d.DependsOn[host.Name] = types.ServiceDependency{Condition: types.ServiceConditionStarted}
			c.note(d.key("depends_on", task.Name), "it is a task of %s, so this service waits for that one", host.name)
		}
	}
	c.note(task.key(), "it is a task before each release of %s, not of each apply", host.name)
	maps.Copy(host.DependsOn, task.DependsOn)
	host.tasks = slices.Insert(host.tasks, 0, task)
	c.remove(task)
	return true
}

// canRun reports whether a task gets the same container from a service as it had itself.
func (c *converter) canRun(s, task *service) bool {
	a, b := s.ContainerSpec, task.ContainerSpec
	b.Command, b.Labels, b.Environment, b.EnvFiles = a.Command, a.Labels, a.Environment, a.EnvFiles
	b.StopGracePeriod, b.StopSignal = a.StopGracePeriod, a.StopSignal
	if len(b.Volumes) == 0 {
		b.Volumes = a.Volumes
	}
	keepsEntrypoint := (a.Entrypoint == nil || strings.Join(a.Entrypoint, "") != "") &&
		!slices.ContainsFunc(slices.Concat(a.Entrypoint, a.Command), c.hasSecret)
	return keepsEntrypoint && maps.Equal(s.env, task.env) && reflect.DeepEqual(a, b) &&
		reflect.DeepEqual(s.Build, task.Build) && reflect.DeepEqual(s.Deploy.Resources, task.Deploy.Resources)
}

// writeProgram sets entrypoint and command, and returns the blocks of the tasks.
func (c *converter) writeProgram(s *service) (tasks []*block) {
	names := namespace{}
	addTask := func(t *service, command string) {
		b := newBlock("task", names.take(t.Name)).text("when", "before_start").set("command", command)
		b.text("timeout", unlimited)
		limit, repeats := strings.CutPrefix(t.Restart, types.RestartPolicyOnFailure)
		if repeats {
			n, _ := strconv.Atoi(strings.TrimPrefix(limit, ":"))
			b.set("retries", strconv.Itoa(min(cmp.Or(n, maxRetries), maxRetries)))
		}
		tasks = append(tasks, b)
	}
	entrypoint, command := c.program(s)
	if !s.isOneShot {
		s.compute.set("entrypoint", c.arguments(s, entrypoint)).set("command", c.arguments(s, command))
		for _, t := range s.tasks {
			addTask(t, c.arguments(s, t.Command))
		}
		return tasks
	}
	if image := c.Images[s.name]; len(command)+len(entrypoint) == 0 {
		entrypoint, command = image.Entrypoint, image.Command
	}
	if len(command) == 0 && len(entrypoint) == 1 { // a task needs a command
		entrypoint = []string{"env", entrypoint[0]}
	}
	if len(command) == 0 && len(entrypoint) > 0 {
		entrypoint, command = entrypoint[:1], entrypoint[1:]
	}
	s.compute.set("entrypoint", c.arguments(s, entrypoint))
	expression := c.arguments(s, command)
	if expression == "" && c.IsSource && c.Images == nil {
		expression = `["true"]` // the image is read later
	}
	if expression == "" {
		v := c.require(s.Name+" command", "list(string)", "the CMD of the image", `["true"]`)
		c.noteBroken(s.key(), "a task needs a command. Set the variable %s to the CMD that docker inspect shows", v.name)
		expression = v.String()
	}
	addTask(s, expression)
	if c.IsSource && c.result.Awaited[s.name] != nil {
		c.note(s.key(), "it runs when an apply releases it or a service that waits for it, not with each apply")
	} else {
		c.note(s.key(), "its task runs whenever this service changes, not with each apply")
	}
	return tasks
}

// maxRetries is instar's limit for a task.
const maxRetries = 10

// unlimited stands for a time limit that Compose does not have.
const unlimited = "168h"

// dockerGrace is the default of stop_grace_period.
const dockerGrace = 10 * time.Second

func (s *service) grace() time.Duration {
	return max(time.Duration(*cmp.Or(s.StopGracePeriod, new(types.Duration(dockerGrace)))), time.Millisecond)
}

// hookTime is the timeout of each command of pre_stop. Under Compose, it has none, and the grace begins after it.
func (s *service) hookTime() time.Duration { return max(s.grace(), dockerGrace) }

// writeStopTasks converts pre_stop.
func (c *converter) writeStopTasks(s *service) {
	if s.isOneShot {
		s.PreStop = nil // it ends by itself
	}

	for i, hook := range s.PreStop {
		at, command := s.key("pre_stop"), []string(hook.Command)
		if hook.WorkingDir != "" {
			command = append([]string{"/bin/sh", "-c", `cd "$0" && exec "$@"`, hook.WorkingDir}, command...)
		}

		var variables []string
		for name, value := range inOrder(hook.Environment) {
			if value != nil {
				variables = append(variables, name+"="+*value)
			}
		}
		if variables != nil {
			command = slices.Concat([]string{"env"}, variables, command)
		}

		command = c.moveSecrets(s, at, c.concealArguments(command))
		if slices.ContainsFunc(command, c.hasSecret) {
			command = c.throughShell(s, at, command)
		}
		name := strings.TrimSuffix("pre-stop-"+strconv.Itoa(i+1), "-1")
		s.block.add("task", name).text("when", "before_stop").set("command", c.arguments(s, command)).
			text("timeout", duration(s.hookTime()))
		c.note(at, "each command is ended after %s. For more, raise stop_grace_period", duration(s.hookTime()))
	}
}
