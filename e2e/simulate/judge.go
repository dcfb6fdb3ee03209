package simulate

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// ViolationError is a broken promise of instar. Other errors are those of the machine, or of this package.
type ViolationError struct {
	Check string // a history is shrunk as long as the same check fails
	Text  string
}

func (v *ViolationError) Error() string { return v.Check + ": " + v.Text }

func violated(check, format string, args ...any) error {
	return &ViolationError{Check: check, Text: fmt.Sprintf(format, args...)}
}

// answer is what the program witness tells a customer.
type answer struct {
	Service, Instance, Version, Secret, Numbers, Callee string
	Process, Revision                                   int
}

// judge knows what customers may see.
type judge struct {
	services     map[string]*served
	data         map[string]*volume // by its owner
	secrets      map[string]*fact   // by team: the latest value
	hasPolicy    bool
	beforePolicy []string // the versions that were applied without it
	excepted     []string // the services that have an exception, which outlasts another apply of the policy
	wasDisturbed bool     // there was a fault, so a node may still have an older route

	failovers  map[string]failover  // of db, by name
	announced  map[string]time.Time // by the same name: the command has said that only later writes are lost
	asked      time.Time            // when the latest customer came
	writerSeen time.Time            // when the first customer of the latest instance of db came
}

// failover has kept the writes until taken, according to its record.
type failover struct {
	taken, ended time.Time
	isAutomatic  bool
}

type served struct {
	version, secret fact
	exists          bool // for sure
	wasGone         bool // possibly, so that another team may have taken its port
	last            answer
}

// volume has the acknowledged numbers as its value. Those without an answer may be there or not.
type volume struct {
	fact
	unanswered []string
	saved      map[string][]string // by the name of a snapshot or backup, or the variable with it
	atSwitches []string            // the values from which a new instance has started
	past       []era
}

// era has the values that a volume may have had until some time.
type era struct {
	values []string
	until  time.Time
}

// retire records that the value has just changed.
func (v *volume) retire() { v.past = append(v.past, era{v.allowed(), time.Now()}) }

func (v *volume) valueOf(numbers []string) string {
	isUnanswered := func(n string) bool { return slices.Contains(v.unanswered, n) }
	return strings.Join(slices.DeleteFunc(slices.Clone(numbers), isUnanswered), " ")
}

// hasForSure reports whether every allowed value has a write.
func (v *volume) hasForSure(write string) bool {
	lacks := func(value string) bool { return !slices.Contains(strings.Fields(value), write) }
	return !slices.ContainsFunc(v.allowed(), lacks)
}

// allowFailovers lets the next instance of db lack the writes that its failovers have said they lose.
func (j *judge) allowFailovers() {
	data := j.data[db]
	for name, f := range j.failovers {
		for _, e := range data.past {
			isSaid := e.until.After(f.taken) && e.until.After(j.announced[name])
			if isSaid && f.ended.After(j.writerSeen) {
				data.now = union(data.now, e.values...)
			}
		}
	}
}

func newJudge() *judge {
	j := &judge{services: map[string]*served{}, data: map[string]*volume{}, secrets: map[string]*fact{}}
	j.failovers, j.announced = map[string]failover{}, map[string]time.Time{}
	for _, name := range services {
		j.services[name], j.secrets[teamOf(name)] = &served{}, &fact{}
		j.secrets[teamOf(name)].is(teamOf(name) + "-0")
		if volumeOwner[name] == name {
			j.data[name] = &volume{saved: map[string][]string{}}
			j.data[name].is("")
		}
	}
	return j
}

// isForeign reports whether a team types a command about something of the other one.
func isForeign(s Step) bool {
	return s.Who != "admin" && (s.service() != "" && teamOf(s.service()) != s.Who ||
		s.Words[0] == "secret" && teamOf(s.Words[2]) != s.Who)
}

// see judges the answer at the route of a service. number is what the customer has posted, if anything.
func (j *judge) see(service, number string, a answer) error {
	s := j.services[service]
	isStale := j.wasDisturbed && slices.Contains(s.version.ever, a.Version) && slices.Contains(s.secret.ever, a.Secret)
	switch {
	case a.Service != service && (s.wasGone || s.last.Service == ""):
		return nil
	case a.Service != service:
		return violated("teams", "%s answers the customers of %s", a.Service, service)
	case !slices.Contains([]string{"", "unreachable", db}, a.Callee):
		return violated("calls", "%s calls %s, and reaches %s", service, db, a.Callee)
	case isStale:
	case !s.version.see(a.Version, a.Version):
		return violated("version", "%s has version %s; allowed: %v", service, a.Version, s.version.allowed())
	case !s.secret.see(a.Secret, a.Secret):
		return violated("secret", "%s has the secret %s; allowed: %v", service, a.Secret, s.secret.allowed())
	}
	isNew := s.last.Instance != a.Instance
	s.last = a
	if number == "" {
		return nil
	}
	return j.seeData(service, number, strings.Fields(a.Numbers), isNew)
}

func (j *judge) seeData(service, number string, numbers []string, isNewInstance bool) error {
	data := j.data[volumeOwner[service]]
	after := data.valueOf(numbers)
	before := strings.TrimSpace(strings.TrimSuffix(after, number))
	if service == db && isNewInstance {
		j.allowFailovers()
		j.writerSeen = j.asked
	}
	data.retire()
	if isNewInstance || service != db { // the others write on while a rollout takes its snapshot
		data.atSwitches = union(data.atSwitches, data.now...)
	}
	if before == after || !data.see(before, after) {
		return violated("data", "%s has [%s] after the write of %s; allowed before it: %q",
			service, after, number, data.allowed())
	}
	return nil
}

// judgeNotes judges what the instances have noted: their ids at their start (I4), and violations.
func judgeNotes(births, violations string) error {
	ids := slices.Sorted(strings.FieldsSeq(births))
	for i := 1; i < len(ids); i++ {
		if ids[i] == ids[i-1] {
			return violated("births", "%s was created twice", ids[i])
		}
	}
	if check, text, found := strings.Cut(violations, ": "); found {
		text, _, _ = strings.Cut(text, "\n")
		return violated(check, "%s", text)
	}
	return nil
}
