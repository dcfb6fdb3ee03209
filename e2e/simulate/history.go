package simulate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/instarhq/instar/sdk/textfile"
)

// History is what an operator does with a new cluster. Its text is a txtar file: one step a line, then declarations.
//
//	nodes 3
//	admin@n1 instar volume snapshot shop-db > $s1
//	shop@n2 instar secret set shop-key < shop-7 &
//	kill n1
//
// "<" gives standard input, ">" keeps the name that the command prints, and "&" does not wait for its end. A step with
// a variable that is not set is skipped. The lines "bad day" and "slow copies" set the fields below.
// In a history that a test replays, "!" before a step says that it must fail. All others must succeed.
type History struct {
	Nodes int
	Steps []Step
	Files []txtar.File

	IsBadDay bool // volumes have disks of their own, and the operator follows advice
	IsSlow   bool // copies have little bandwidth, and each declaration of db has the edit "heavy"
}

// Step is a line of a history.
type Step struct {
	Who, Node  string   // empty for a fault
	Words      []string // without "instar"
	Input      string
	Keep       string // the variable
	Background bool
	MustFail   bool
}

var stepPattern = regexp.MustCompile(`^(?:(admin|shop|blog)@(n[1-3]) instar )?(.+?)(?: < (\S+))?(?: > \$(\w+))?( &)?$`)

func parseStep(line string) Step {
	line, mustFail := strings.CutPrefix(line, "! ")
	m := stepPattern.FindStringSubmatch(strings.Join(strings.Fields(line), " "))
	return Step{
		Who: m[1], Node: m[2], Words: strings.Fields(m[3]), Input: m[4], Keep: m[5], Background: m[6] != "",
		MustFail: mustFail,
	}
}

func (s Step) String() string {
	line := strings.Join(s.Words, " ")
	if s.Who != "" {
		line = s.Who + "@" + s.Node + " instar " + line
	}
	if s.Input != "" {
		line += " < " + s.Input
	}
	if s.Keep != "" {
		line += " > $" + s.Keep
	}
	if s.Background {
		line += " &"
	}
	if s.MustFail {
		line = "! " + line
	}
	return line
}

func (s Step) has(word string) bool { return slices.Contains(s.Words, word) }

// service returns the service that a step names, also in the name of a file; empty: none.
func (s Step) service() string {
	for _, word := range s.Words {
		if name, _, _ := strings.Cut(word, "."); slices.Contains(services, name) {
			return name
		}
	}
	return ""
}

// Load reads a history from a file.
func Load(path string) (History, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return History{}, err
	}
	return parse(text)
}

func parse(text []byte) (History, error) {
	archive := txtar.Parse(text)
	h := History{Nodes: 1, Files: archive.Files}
	for i, line := range strings.Split(string(archive.Comment), "\n") {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
		case line == "nodes 3":
			h.Nodes = 3
		case line == "bad day":
			h.IsBadDay = true
		case line == "slow copies":
			h.IsSlow = true
		case operationOf(parseStep(line)) == nil:
			return h, fmt.Errorf("line %d: %q is no operation of the random operator", i+1, line)
		default:
			h.Steps = append(h.Steps, parseStep(line))
		}
	}
	return h, nil
}

// String returns the text, with the declarations that its steps name.
func (h History) String() string {
	var archive txtar.Archive
	if h.Nodes > 1 {
		archive.Comment = fmt.Appendln(nil, "nodes", h.Nodes)
	}
	if h.IsBadDay {
		archive.Comment = fmt.Appendln(archive.Comment, "bad day")
	}
	if h.IsSlow {
		archive.Comment = fmt.Appendln(archive.Comment, "slow copies")
	}
	for _, s := range h.Steps {
		archive.Comment = fmt.Appendln(archive.Comment, s)
	}
	for _, file := range h.Files {
		if slices.ContainsFunc(h.Steps, func(s Step) bool { return s.has(file.Name) }) {
			archive.Files = append(archive.Files, file)
		}
	}
	return string(txtar.Format(&archive))
}
