package simulate

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/rogpeppe/go-internal/txtar"
)

const (
	historySteps = 24
	// kindsInHistory is how many operations a history draws from. With few of them, rare pairs meet often.
	kindsInHistory = 6
)

// drawer draws one history.
type drawer struct {
	*rand.Rand
	History
	isReleased bool
	favourite  string // the service that most steps are about
	version    int
	overlaps   bool
}

// Draw returns the history of a seed. An odd one is a bad day, and every second other one has three nodes.
// isReleased omits what level 7 lacks. In the second half of each eight seeds, the operator obeys all hints.
func Draw(seed uint64, isReleased bool) History {
	h := drawSteps(seed, isReleased)
	if h.Nodes > 1 && !h.IsBadDay && !isReleased {
		h = withPartialFaults(h, seed)
	}
	if seed%8 >= 4 && !isReleased {
		return withHints(h)
	}
	return h
}

func drawSteps(seed uint64, isReleased bool) History {
	d := &drawer{Rand: rand.New(rand.NewPCG(seed, 0)), History: History{Nodes: 1}, isReleased: isReleased}
	if seed%2 == 1 && !isReleased {
		return d.drawBadDay()
	}
	if seed%4 == 0 {
		d.Nodes = 3
	}
	d.favourite, d.overlaps = d.pick(db, db, web, web, blog), d.IntN(3) == 0
	d.Files = []txtar.File{{Name: "policy.hcl", Data: []byte(policy)}}
	d.Steps = d.stepsOf(d.firstApply())

	var kinds []*operation
	for _, i := range d.Perm(len(operations)) {
		if o := &operations[i]; o.draw != nil && (d.Nodes > 1 || !o.needsNodes) && (!isReleased || !o.isNew) {
			kinds = append(kinds, o)
		}
	}
	kinds = append(kinds[:kindsInHistory], &operations[0])
	kinds = append(kinds, operationOf(parseStep(d.pick("same-name", d.ifNew("clock-ahead", "same-name")))))
	if d.Nodes > 1 {
		for range 2 {
			kinds = append(kinds, operationOf(parseStep(d.pick("kill", "isolate", "vanish", "pause", "volume move",
				"volume failover", "node drain"))))
		}
		kinds = slices.DeleteFunc(kinds, func(o *operation) bool { return isReleased && o.isNew })
	}
	// A certificate from a clock that was ahead needs `instard cluster renew`, and the operator has only the client.
	if slices.Contains(kinds, operationOf(parseStep("cluster certificate renew"))) {
		kinds = slices.DeleteFunc(kinds, func(o *operation) bool { return o.name == "clock-ahead" })
	}

	// The lines of an operation keep their order, and those of one other operation come between them.
	var open [2][]Step
	for len(d.Steps) < historySteps || len(open[0])+len(open[1]) > 0 {
		steps := &open[d.IntN(len(open))]
		if len(*steps) == 0 && len(d.Steps) < historySteps {
			*steps = d.stepsOf(kinds[d.IntN(len(kinds))].draw(d))
		}
		if len(*steps) > 0 {
			d.add((*steps)[0])
			*steps = (*steps)[1:]
		}
	}
	return d.History
}

func (d *drawer) firstApply() string {
	files := []string{d.file(db, d.copies()), d.file(web, d.pick("", "calls")), d.file(blog)}
	if !d.isReleased {
		files = append(files, d.file(worker))
	}
	return "admin: apply -yes " + strings.Join(files, " ")
}

// add appends a step, at times twice or in the background.
func (d *drawer) add(s Step) {
	s.Background = d.overlaps && s.Who != "" && s.Keep == "" && d.IntN(3) == 0
	d.Steps = append(d.Steps, s)
	if s.Who != "" && s.Keep == "" && d.IntN(8) == 0 {
		d.Steps = append(d.Steps, s)
	}
}

// stepsOf parses lines that are separated by "; ". It chooses who types a command, unless that begins with "NAME: ".
func (d *drawer) stepsOf(lines string) (steps []Step) {
	for line := range strings.SplitSeq(lines, "; ") {
		who, command, isChosen := strings.Cut(line, ": ")
		if !isChosen {
			who, command = "admin", line
		}
		s := parseStep(command)
		if service := s.service(); service != "" && !isChosen {
			who = d.pick(who, who, who, who, who, who, teamOf(service), d.pick("shop", "blog"))
		}
		if o := operationOf(s); o.cause == nil && !o.isRoutine {
			s.Who, s.Node = who, d.node()
		}
		steps = append(steps, s)
	}
	return steps
}

func (d *drawer) pick(from ...string) string { return from[d.IntN(len(from))] }

func (d *drawer) node() string { return fmt.Sprint("n", 1+d.IntN(d.Nodes)) }

func (d *drawer) next() string {
	d.version++
	return strconv.Itoa(d.version)
}

func (d *drawer) service() string {
	if d.IntN(4) > 0 {
		return d.favourite
	}
	return d.pick(db, web, blog, d.ifNew(worker, web))
}

func (d *drawer) ifNew(text, released string) string {
	if d.isReleased {
		return released
	}
	return text
}

func (d *drawer) copies() string {
	if d.Nodes == 1 {
		return ""
	}
	return d.ifNew(d.pick("", "copies", "copies", "auto"), "")
}

// edited returns a file with a new version of a service, and some edits.
func (d *drawer) edited(service string) string {
	chosen := []string{d.pick("", "", "", "", "", "", "late", "local", "crash", "sick")}
	if service == db {
		return d.file(db, append(chosen, d.copies(), d.ifNew(d.pick("", "", "restart"), ""))...)
	}
	chosen = append(chosen, d.pick("", "two"), d.pick("", "", "", "rolling", "recreate", "canary"))
	if service == web {
		chosen = append(chosen, d.pick("", "calls", "calls task", d.ifNew("names", ""), d.ifNew("names task", "")))
	}
	return d.file(service, chosen...)
}

var emptyLines = regexp.MustCompile(`\n\s*`)

// file adds a new version of a service to the files, and returns its name.
func (d *drawer) file(service string, edits ...string) string {
	declared := declaration{service, d.next(), strings.Fields(strings.Join(edits, " "))}
	text := hclwrite.Format([]byte(emptyLines.ReplaceAllString(declared.text(d.isReleased), "\n")))
	d.Files = append(d.Files, txtar.File{Name: declared.fileName(), Data: text})
	return declared.fileName()
}

// oneOf draws one of some texts. In it, SERVICE is a service, FILE a new version of that, DATA a service with a volume,
// TEAM a team, NODE a node, and # a new number.
func oneOf(texts ...string) func(*drawer) string {
	return func(d *drawer) string {
		text, service, data := d.pick(texts...), d.service(), db
		if volumeOwner[service] == blog {
			data = blog
		}
		if strings.Contains(text, "DATA") {
			service = data
		}
		for strings.Contains(text, "FILE") {
			text = strings.Replace(text, "FILE", d.edited(service), 1)
		}
		return strings.NewReplacer("SERVICE", service, "DATA", data, "TEAM", teamOf(service), "NODE", d.node(),
			"#", d.next()).Replace(text)
	}
}
