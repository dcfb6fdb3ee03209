package simulate

import "slices"

// claim is a command that the judge follows. Its promise is called twice: before it starts, and after exit code 0.
type claim struct {
	*judge
	Step
	// isFinal: it has succeeded, has waited for its effect, and no other command has run beside it.
	isFinal bool
	result  result

	serving, silent []string // the services that must answer now, and must not
	broken          error    // it must not have succeeded
}

// rollsOut records that a service gets one of some versions and secrets. Until that is final, it may also return.
func (c *claim) rollsOut(service string, versions, secrets []string) {
	s := c.services[service]
	if c.isFinal {
		s.version.is(versions...)
		s.secret.is(secrets...)
		return
	}
	s.version.may(union(s.version.now, versions...)...)
	s.secret.may(union(s.secret.now, secrets...)...)
}

func applies(c *claim) {
	for _, d := range declarationsOf(c.Step) {
		switch {
		case c.isFinal && d.has("forbidden") && c.mustPassPolicy(d.service, d.version):
			c.broken = violated("policy", "%s is applied against the policy", d.fileName())
		case c.isFinal && d.isBad():
			c.broken = violated("exit", "%s cannot serve, but its apply exits with 0", d.fileName())
		case d.isBad(), c.services[d.service] == nil: // it never gets a request (I1)
		default:
			c.rollsOut(d.service, []string{d.version}, c.secrets[teamOf(d.service)].allowed())
			c.serving = append(c.serving, d.service)
			c.services[d.service].exists = c.services[d.service].exists || c.isFinal
		}
		if !c.hasPolicy {
			c.beforePolicy = append(c.beforePolicy, d.version)
		}
	}
}

// rehearses allows no new version: customers must not see one.
func rehearses(c *claim) {
	for _, d := range declarationsOf(c.Step) {
		if c.isFinal && d.isBad() {
			c.broken = violated("exit", "%s cannot serve, but its rehearsal exits with 0", d.fileName())
		}
	}
}

// toAny allows every earlier version. At rest, it must be the one that the status names.
func (c *claim) toAny(service string) {
	c.rollsOut(service, c.services[service].version.ever, c.secrets[teamOf(service)].ever)
}

// steers is for commands that return before their rollout has ended.
func steers(c *claim) {
	if c.service() == "" { // a hint names the rollout
		returns(c)
		return
	}

	c.isFinal = false
	c.toAny(c.service())
	if c.service() == web {
		c.toAny(api)
	}
}

func rollsBack(c *claim) {
	c.toAny(c.service())
	if c.service() == web { // the rollout of an environment ends as a whole
		c.services[api].version.may(c.services[api].version.ever...)
	}
	if data := c.data[c.service()]; c.has("-restore-data") {
		c.replaces(data, union(data.atSwitches, data.allowed()...))
	}
}

func returns(c *claim) {
	c.isFinal = false
	for _, service := range services {
		c.toAny(service)
	}
}

func restoresCluster(c *claim) {
	returns(c)
	c.hasPolicy = false
	if len(c.failovers) > 0 { // the volume may be on its former node again
		c.data[db].may(c.data[db].ever...)
	}
	for _, secret := range c.secrets {
		secret.may(secret.ever...)
	}
	for _, s := range c.services {
		s.exists, s.wasGone = false, true
	}
}

func scales(c *claim) {
	if !c.has("-wait") { // it returns when the count is stored
		return
	}

	if c.has("0") {
		c.silent = []string{c.service()}
	} else {
		c.serving = []string{c.service()}
	}
}

func deletes(c *claim) {
	for _, name := range c.Words {
		if s := c.services[name]; s != nil {
			s.exists, s.wasGone, c.silent = false, true, append(c.silent, name)
		}
	}
}

func setsPolicy(c *claim) { c.hasPolicy = c.hasPolicy || c.isFinal }

func exceptsService(c *claim) { c.excepted = union(c.excepted, c.service()) }

// mustPassPolicy reports whether the policy decides about a version of a service.
func (j *judge) mustPassPolicy(service, version string) bool {
	return j.hasPolicy && !slices.Contains(j.beforePolicy, version) && !slices.Contains(j.excepted, service)
}

func setsSecret(c *claim) {
	team := teamOf(c.Words[2])
	c.secrets[team].may(c.Input)
	if c.isFinal {
		c.secrets[team].is(c.Input)
	}
	for name, s := range c.services {
		if teamOf(name) == team {
			c.rollsOut(name, s.version.allowed(), []string{c.Input})
		}
	}
}

// saves remembers the data. No customer writes while a command with a name runs.
func saves(c *claim) {
	c.allowFailovers()
	for _, data := range c.data {
		data.saved["$"+c.Keep] = data.allowed()
	}
}

// newestBackup is the key in volume.saved for a restore that names nothing.
const newestBackup = ""

func restores(c *claim) {
	data, from := c.data[c.service()], newestBackup
	for _, word := range c.Words {
		if data.saved[word] != nil {
			from = word
		}
	}

	// A backup or snapshot that was made on a hint has no name in the history, so it may be of any moment. An unknown
	// snapshot may also have only an unused volume, and then the writes stay as they are.
	isUnknownSnapshot := from == newestBackup && c.Words[0] == "volume"
	if isUnknownSnapshot || data.saved[from] == nil {
		c.replaces(data, data.ever)
		return
	}
	c.replaces(data, data.saved[from])
}

func restoresSite(c *claim) {
	c.replaces(c.data[db], c.data[db].saved[newestBackup])
	restoresCluster(&claim{judge: c.judge})
}

func (c *claim) replaces(data *volume, with []string) {
	data.atSwitches = union(data.atSwitches, with...)
	if c.isFinal {
		data.retire()
		data.is(with...)
	} else {
		data.may(with...)
	}
}
