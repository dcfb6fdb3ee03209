// Package dockerfile finds out, without a build, which files and images a Dockerfile reads, and which ports it exposes.
// In doubt it names too many files, because a needless release does less harm than a missing one.
package dockerfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// Options are the settings of a build.
type Options struct {
	Target       string // empty: the last stage
	Args         map[string]string
	Architecture string // empty: that of this machine
}

// Image is an image that a build begins with, copies from, or mounts.
type Image struct {
	Name         string
	Architecture string
}

// Reads is what some stages read.
type Reads struct {
	Instructions []string // without comments
	Args         []string // the names of the declared arguments
	Images       []Image

	Copied []string // patterns of paths in the context, from COPY and ADD
	Seen   []string // further patterns, such as those that RUN mounts; ".": the whole context
	// Variables are used in those patterns. A base image that sets one of them can change the patterns.
	Variables []string
	// Downloads reports that an ADD fetches a URL whose content can change.
	Downloads bool
}

// File describes the target of a Dockerfile, with the stages that it needs.
type File struct {
	Reads
	Exposed [][]string // the words of each EXPOSE of the image, such as "53/udp"

	// What a build that begins with this image may inherit.
	Env         []string // names of variables
	HasTriggers bool     // ONBUILD
}

// stage is the part of a Dockerfile from one FROM to the next.
type stage struct {
	File
	name      string
	variables variables
	parent    *stage   // nil: it begins with an image
	froms     []string // the stages and images that it copies from, or mounts
}

// reader follows the instructions of a Dockerfile.
type reader struct {
	Options
	lexer  *shell.Lex
	head   *stage // the lines before the first FROM
	stages []*stage
	err    error // of the first word that could not be expanded
}

var standardSyntaxRE = regexp.MustCompile(`(^|/)docker/dockerfile(-upstream)?([:@]|$)`)

// Parse reads the text of a Dockerfile.
func Parse(text string, options Options) (*File, error) {
	text = strings.TrimPrefix(text, "\ufeff")
	parsed, err := parser.Parse(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	options.Architecture = cmp.Or(options.Architecture, runtime.GOARCH)
	r := &reader{Options: options, lexer: shell.NewLex(parsed.EscapeToken)}
	r.head = &stage{variables: platformVariables(options)}

	syntax, _, _, hasSyntax := parser.DetectSyntax([]byte(text))
	if hasSyntax && !standardSyntaxRE.MatchString(syntax) {
		return nil, fmt.Errorf("it has the syntax %s", syntax)
	}
	r.head.Instructions = []string{syntax, string(parsed.EscapeToken)}

	current := r.head
	for _, node := range parsed.AST.Children {
		if strings.EqualFold(node.Value, "from") {
			current = r.beginStage(node)
		}
		r.follow(current, node)
		if r.err != nil {
			return nil, fmt.Errorf("line %d: %w", node.StartLine, r.err)
		}
	}
	return r.describeTarget()
}

func (r *reader) beginStage(node *parser.Node) *stage {
	s, words := &stage{variables: variables{}}, wordsOf(node)
	if len(words) == 0 {
		r.err = errors.New("FROM names no image")
		return s
	}
	if len(words) == 3 {
		s.name = words[2]
	}

	base := r.expand(r.head, words[0])
	if base.isDoubtful {
		s.Seen = []string{"."}
	}

	s.parent = r.findStage(base.text)
	if s.parent != nil {
		s.variables, s.Exposed = maps.Clone(s.parent.variables), slices.Clone(s.parent.Exposed)
	} else {
		s.Images = []Image{{base.text, r.architectureOf(node)}}
	}
	r.stages = append(r.stages, s)
	return s
}

func (r *reader) architectureOf(from *parser.Node) string {
	for _, platform := range flagsOf(from, "platform") {
		platform = strings.TrimPrefix(r.expand(r.head, platform).text, "linux/")
		if architecture, _, _ := strings.Cut(platform, "/"); architecture != "" {
			return architecture
		}
	}
	return r.Architecture
}

// findStage returns nil for the name of an image.
func (r *reader) findStage(name string) *stage {
	for i, s := range slices.Backward(r.stages) {
		if strings.EqualFold(cmp.Or(s.name, strconv.Itoa(i)), name) || strconv.Itoa(i) == name {
			return s
		}
	}
	return nil
}

func (r *reader) follow(s *stage, node *parser.Node) {
	s.Instructions = append(s.Instructions, node.Original)
	for _, heredoc := range node.Heredocs {
		s.Instructions = append(s.Instructions, heredoc.Content)
	}

	switch strings.ToLower(node.Value) {
	case "arg":
		r.declareArgs(s, wordsOf(node))
	case "env":
		r.setEnv(s, wordsOf(node))
	case "expose":
		s.Exposed = append(s.Exposed, strings.Fields(r.expand(s, strings.Join(wordsOf(node), " ")).text))
	case "copy", "add":
		r.followCopy(s, node)
	case "run":
		for _, mount := range flagsOf(node, "mount") {
			r.followMount(s, mount)
		}
	case "onbuild": // it runs in another stage, with other variables
		s.Seen, s.HasTriggers = append(s.Seen, "."), true
		for _, trigger := range cmp.Or(node.Next, node).Children {
			if !strings.EqualFold(trigger.Value, "expose") {
				r.follow(s, trigger)
			}
		}
	}
}

var (
	urlRE    = regexp.MustCompile(`^(\w+://|[\w.-]+@[\w.-]+:)`)
	commitRE = regexp.MustCompile(`#[0-9a-f]{40}(:|$)`)
)

func (r *reader) followCopy(s *stage, node *parser.Node) {
	for _, from := range flagsOf(node, "from") {
		if name := r.expand(s, from).text; name != "" {
			s.froms = append(s.froms, name)
			return
		}
	}

	words := wordsOf(node)
	for _, word := range words[:max(0, len(words)-1)] {
		if len(node.Heredocs) > 0 && strings.HasPrefix(word, "<<") {
			continue
		}

		source := r.expandSource(s, word)
		if !urlRE.MatchString(source) {
			s.Copied = append(s.Copied, source)
		} else if flagsOf(node, "checksum") == nil && !commitRE.MatchString(source) {
			s.Downloads = true
		}
	}
}

func (r *reader) followMount(s *stage, mount string) {
	fields := map[string]string{}
	for field := range strings.SplitSeq(mount, ",") {
		key, value, _ := strings.Cut(field, "=")
		fields[strings.ToLower(key)] = value
	}

	kind := r.expandSource(s, cmp.Or(fields["type"], "bind"))
	if from := r.expand(s, fields["from"]).text; from != "" {
		s.froms = append(s.froms, from)
	} else if strings.EqualFold(kind, "bind") {
		source := r.expandSource(s, cmp.Or(fields["source"], fields["src"], "."))
		s.Seen = append(s.Seen, source)
	}
}

// describeTarget joins the stages that the target needs.
func (r *reader) describeTarget() (*File, error) {
	target := r.findStage(cmp.Or(r.Target, strconv.Itoa(len(r.stages)-1)))
	if target == nil {
		return nil, fmt.Errorf("it has no stage %q", r.Target)
	}

	file := &File{Exposed: target.Exposed, Env: target.variables.Keys(), HasTriggers: target.HasTriggers}
	joined := map[*stage]bool{nil: true}
	for queue := []*stage{r.head, target}; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if joined[s] {
			continue
		}
		joined[s] = true
		file.add(s.Reads)

		queue = append(queue, s.parent)
		for _, from := range s.froms {
			if other := r.findStage(from); other != nil {
				queue = append(queue, other)
			} else {
				file.add(Reads{Images: []Image{{from, r.Architecture}}})
			}
		}
	}
	return file, nil
}

func (r *Reads) add(more Reads) {
	r.Instructions = append(r.Instructions, more.Instructions...)
	r.Args = append(r.Args, more.Args...)
	r.Copied = append(r.Copied, more.Copied...)
	r.Seen = append(r.Seen, more.Seen...)
	r.Variables = append(r.Variables, more.Variables...)
	r.Downloads = r.Downloads || more.Downloads

	for _, image := range more.Images {
		if image.Name != "scratch" && !slices.Contains(r.Images, image) {
			r.Images = append(r.Images, image)
		}
	}
}

func wordsOf(node *parser.Node) (words []string) {
	for word := node.Next; word != nil; word = word.Next {
		words = append(words, word.Value)
	}
	return words
}

func flagsOf(node *parser.Node, name string) (values []string) {
	for _, flag := range node.Flags {
		if value, ok := strings.CutPrefix(flag, "--"+name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}
