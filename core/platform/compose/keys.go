package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/tree"

	"github.com/instarhq/instar/sdk/kit/english"
)

// handled has the keys that the import converts, or for which it writes its own note, by their parent. A key that is
// not a parent itself is handled with all that is below it. Every other key gets a note.
var handled = map[tree.Path]string{
	"": "name version services volumes networks configs secrets",
	"services.*": "build cap_add cap_drop command configs container_name cpus depends_on deploy devices entrypoint " +
		"env_file environment expose extra_hosts gpus healthcheck hostname image init label_file labels links logging " +
		"mem_limit network_mode networks ports profiles read_only restart scale secrets security_opt shm_size " +
		"stop_grace_period stop_signal sysctls tmpfs ulimits user volumes volumes_from working_dir " +
		"privileged pid ipc uts cgroup pre_stop pull_policy",
	"services.*.build": "context dockerfile dockerfile_inline target args secrets network labels ssh no_cache pull " +
		"cache_from extra_hosts shm_size tags additional_contexts",
	"services.*.build.secrets.*":               "source target",
	"services.*.pre_stop.*":                    "command working_dir environment",
	"services.*.configs.*":                     "source target mode uid gid",
	"services.*.secrets.*":                     "source target",
	"services.*.depends_on.*":                  "condition required restart",
	"services.*.deploy":                        "mode replicas labels resources placement update_config restart_policy",
	"services.*.deploy.placement":              "constraints",
	"services.*.deploy.update_config":          "parallelism order monitor",
	"services.*.deploy.restart_policy":         "condition",
	"services.*.deploy.resources":              "limits reservations",
	"services.*.deploy.resources.limits":       "cpus memory",
	"services.*.deploy.resources.reservations": "devices",
	"services.*.healthcheck":                   "test interval timeout retries start_period disable",
	"services.*.networks.*":                    "aliases",
	"services.*.ports.*":                       "target published host_ip protocol mode app_protocol",
	"services.*.volumes.*":                     "type source target read_only bind volume tmpfs consistency",
	"services.*.volumes.*.bind":                "create_host_path",
	"services.*.volumes.*.volume":              "nocopy subpath",
	"volumes.*":                                "name external driver driver_opts",
	"networks.*":                               "name driver",
	"configs.*":                                "name file content environment external",
	"secrets.*":                                "name file environment external",
}

// coolifyKeys pass the loader as extensions.
var coolifyKeys = []tree.Path{
	inlineFilePath, "services.*.volumes.*.is_directory", "services.*.volumes.*.isDirectory", "services.*.exclude_from_hc",
}

// advice says what to do about keys that are not converted. The first entry that has a part of the key counts.
var advice = []struct{ names, text string }{
	{"platform platforms", "each node runs the image for its own platform. Add a constraint if only some can"},
	{"build", "the build runs without it. If it is needed, build the image yourself, and apply with -no-build"},
	{"pre_stop", "the command runs with the user and the rights of the container's program"},
	{"userns_mode", "containers use the engine's setting for user namespaces"},
	{"tty stdin_open", "instances have no terminal, so a program that waits for input ends. instar run gives one"},
	{"pull_refresh_after", "instar apply pins the current image of the tag. Nothing to do"},
	{"dns dns_search dns_opt domainname", "containers use the engine's DNS settings. Set them in its daemon.json"},
	{"internal", "its containers CAN reach other networks. Limit them with the node's firewall"},
	{"external external_links", "to call containers of other projects, import them too, and add them to names"},
	{"ipam ipv4_address ipv6_address mac_address", "addresses change with each instance. Call services by their names"},
	{"reservations mem_reservation cpu_shares", "nothing is reserved. To reserve the limits, set limits_only = false"},
	{"cpu_quota cpu_period cpu_count cpuset memswap_limit", "set cpu and memory in the block resources"},
	{"restart_policy", "instar always replaces an instance that fails, with back-off. Nothing to do"},
	{"update_config rollback_config", "a failed rollout is rolled back. The block rollout has the settings"},
	{"placement", "instances are spread over the nodes. Add a spread or a constraint block"},
	{"start_interval", "instar checks a new instance more often by itself. Nothing to do"},
	{"selinux", "with SELinux, label the directory on the node as container_file_t"},
	{"uid gid mode", "set the owner and the mode of the file in mount_permissions"},
	{"group_add", `a container has one group: set user = "USER:GROUP"`},
	{"runtime", "containers use the engine's default runtime. For NVIDIA's, set gpus"},
	{"pre_start post_start jobs", "declare a task, or run it in the command of the service"},
	{"develop attach", "it is for development. Nothing to do"},
}

// rankedKeys has the keys of advice whose rank is not Differs.
var rankedKeys = map[Rank]string{
	Broken: "internal external external_links ipv4_address ipv6_address mac_address group_add runtime " +
		"pre_start post_start jobs",
	Harmless: "pull_refresh_after restart_policy start_interval develop attach",
}

func rankOf(k key) Rank {
	for rank, names := range rankedKeys {
		for i, name := range k {
			if i != 1 && slices.Contains(strings.Fields(names), name) { // the second part is a user's name
				return rank
			}
		}
	}
	return Differs
}

func isExtension(name string) bool { return strings.HasPrefix(name, "x-") }

// prune removes the keys that are not handled from the loader's model, and returns them.
func prune(at key, value any) (skipped []key) {
	list, _ := value.([]any)
	for _, element := range list {
		skipped = append(skipped, prune(at.with(item), element)...)
	}
	mapping, isMapping := value.(map[string]any)
	if !isMapping {
		return skipped
	}
	var names []string
	for parent, children := range handled {
		if at.matches(parent) || at == nil && parent == "" {
			names = strings.Fields(children)
		}
	}
	for name, below := range inOrder(mapping) {
		switch k := at.with(name); {
		case k.matches("version"):
			delete(mapping, name) // obsolete, and often a number
		case names == nil || slices.Contains(names, name):
			skipped = append(skipped, prune(k, below)...)
		case isExtension(name):
		case slices.ContainsFunc(coolifyKeys, k.matches):
			mapping["x-"+name] = below
			delete(mapping, name)
		default:
			delete(mapping, name)
			if below != false {
				skipped = append(skipped, k)
			}
		}
	}
	return skipped
}

func adviceFor(k key) string {
	for _, a := range advice {
		for i, name := range k {
			if i != 1 && slices.Contains(strings.Fields(a.names), name) { // the second part is a user's name
				return a.text
			}
		}
	}
	return "instar has no such setting. Check the spelling of " + k[len(k)-1] + ", and whether the program needs it"
}

// conditionRE matches ${A:+…} and ${A:-…$B…}.
var conditionRE = regexp.MustCompile(`(?:^|[^$])\$\{(\w+):?(?:\+|-[^}$]*\$[{\w])`)

// noteKeys names the keys that are not converted, and the variables that do not stay variables.
func (c *converter) noteKeys() {
	isLeftOut := func(k key) bool { return len(k) > 1 && k[0] == "services" && c.project.Services[k[1]].Name == "" }
	for _, k := range c.skipped {
		if !isLeftOut(k) {
			c.noteAt(c.entryOf(k), rankOf(k), notConverted, adviceFor(k))
		}
	}
	for name, s := range inOrder(c.project.DisabledServices) {
		remedy := "the service is left out. To get it, add -profile %s"
		if c.isCommit() {
			remedy = "the service is left out. To get it, add %q to the profiles of the source"
		}
		c.note(key{"services", name, "profiles"}, remedy, s.Profiles[0])
		c.result.Inactive = append(c.result.Inactive, namespace{}.inProject(c.prefix, name))
	}
	seen := map[string]bool{"PWD": true, "COMPOSE_PROJECT_NAME": true}
	for _, e := range c.positions.entries {
		if strings.Contains(e.value.Value, noBreakSpace) {
			c.noteAt(e, Differs, "it has a no-break space, which separates no words. If that is a slip, replace it")
		}
		names := variablesOf(e.value.Value)
		c.result.variables = append(c.result.variables, names...)
		if names == nil || isExtension(e.key[0]) || isLeftOut(e.key) || e.key.matches(inlineFilePath) {
			continue
		}
		if slices.ContainsFunc(markedPaths, e.key.matches) {
			names = slices.Clone(c.inserted[e.value.Value])
			for _, m := range conditionRE.FindAllStringSubmatch(e.value.Value, -1) {
				names = append(names, m[1])
			}
		} else if c.contains(c.mark(e.value.Value, c.env.Resolve), isUnset) {
			c.noteAt(e, Broken, "a variable has no value, so it is empty here%s", c.unsetBelow(e.key))
			c.refuse(e, "a variable has no value%s", c.unsetBelow(e.key))
			continue
		}
		names = slices.DeleteFunc(names, func(name string) bool { return seen[name] })
		for _, name := range names {
			seen[name] = true
		}
		if len(names) > 0 && !c.IsSource {
			c.noteAt(e, Harmless, "here the declaration has the current value of %s, not a variable", english.And(names))
		}
	}
}

func isUnset(ref reference) bool { return ref.presence != known }
