package compose

import (
	"cmp"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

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

// findTasks marks the services that end, and makes them tasks of a dependent where that is the same.
func (c *converter) findTasks() {
	for _, s := range c.services {
		isAwaited := func(condition string) bool {
			return slices.ContainsFunc(c.services, func(d *service) bool { return d.DependsOn[s.Name].Condition == condition })
		}
		restart := s.Restart
		if s.Deploy.RestartPolicy != nil {
			restart = cmp.Or(s.Deploy.RestartPolicy.Condition, "any")
		}
		isNever := restart == types.RestartPolicyNo || restart == "none"
		mayEnd := isNever || restart == "" || strings.HasPrefix(restart, types.RestartPolicyOnFailure)
		serves := len(s.Ports)+len(s.Expose) > 0 || isAwaited(types.ServiceConditionHealthy) ||
			strings.Contains(s.Name, "worker")
		switch {
		case isAwaited(types.ServiceConditionCompletedSuccessfully) || strings.HasSuffix(s.Deploy.Mode, "-job"):
			s.isOneShot = true
		case mayEnd && !serves && (oneShotRE.MatchString(s.Name) || isNever && s.Extensions["x-exclude_from_hc"] == true):
			s.isOneShot = true
			c.note(s.key(), "it seems to end, so it is a task. If it keeps running, give it restart: always")
		case mayEnd && restart != "" && !serves:
			c.note(s.key("restart"), "instar always replaces an instance that ends. If the program should end, make it a task")
		}
		if s.isOneShot && len(s.Ports)+len(s.routers) > 0 {
			c.noteBroken(s.key("ports"), "not converted: a task has no ports and no routes")
		}
	}
	for more := true; more; {
		more = slices.ContainsFunc(slices.Clone(c.services), c.mergeTask)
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
			c.note(d.key("depends_on", task.Name), "it is a task of %s, and only the first start of this service waits for it",
				host.name)
		}
	}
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
	if len(command) == 0 && len(entrypoint) == 1 { // a task needs a command
		entrypoint = []string{"env", entrypoint[0]}
	}
	if len(command) == 0 && len(entrypoint) > 0 {
		entrypoint, command = entrypoint[:1], entrypoint[1:]
	}
	s.compute.set("entrypoint", c.arguments(s, entrypoint))
	expression := c.arguments(s, command)
	if expression == "" {
		v := c.require(s.Name+" command", "list(string)", "the CMD of the image", `["true"]`)
		c.noteBroken(s.key(), "a task needs a command. Set the variable %s to the CMD that docker inspect shows", v.name)
		expression = v.String()
	}
	addTask(s, expression)
	c.note(s.key(), "its task runs whenever this service changes. Other services wait for it only at their first start")
	return tasks
}

// maxRetries is instar's limit for a task.
const maxRetries = 10
