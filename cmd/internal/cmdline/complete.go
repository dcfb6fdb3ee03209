package cmdline

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"
)

const (
	// entryPoint is the first argument of the scripts: PROGRAM __complete -- LINE. A version without it sees an unknown
	// command.
	entryPoint = "__complete"
	// legacyFlag is what the scripts of earlier versions append to the words that the user has typed.
	legacyFlag = "--generate-bash-completion"
)

// plainWord matches candidates that a shell can insert without quotes.
var plainWord = regexp.MustCompile(`^[A-Za-z0-9_.:/@=+-]+$`)

// Names returns candidates for the value of a flag ("-service"), or for an argument as ArgsUsage names it ("SERVICE").
type Names func(l *Line, what string) []string

// Complete returns the candidates, one on each line, if a shell asks for them with args. Then the program must print
// them and exit. names may be nil.
func Complete(app *cli.App, args []string, names Names) (candidates string, asked bool) {
	var words []string
	switch at := slices.Index(args, legacyFlag); {
	case len(args) > 1 && args[1] == entryPoint:
		words = split(args[len(args)-1])
		for len(words) > 1 && strings.Contains(words[0], "=") { // variables before the program
			words = words[1:]
		}
	case at > 0:
		words = append(slices.Clone(args[:at]), "")
	default:
		return "", false
	}
	if len(words) < 2 {
		return "", true
	}
	if names == nil {
		names = func(*Line, string) []string { return nil }
	}
	l, current := Parse(app, words[1:len(words)-1]), words[len(words)-1]
	var out strings.Builder
	for _, word := range slices.Compact(slices.Sorted(slices.Values(l.next(current, names)))) {
		if strings.HasPrefix(word, current) && plainWord.MatchString(word) {
			out.WriteString(word + "\n")
		}
	}
	return out.String(), true
}

// next returns the words that can follow the line.
func (l *Line) next(current string, names Names) (words []string) {
	switch {
	case l.Pending != nil:
		return names(l, "-"+l.Pending.Names()[0])
	case l.Literal:
		return nil
	case strings.HasPrefix(current, "-"):
		return l.flags(current, names)
	}
	if len(l.Args) == 0 {
		for _, c := range l.Command.VisibleCommands() {
			words = append(words, c.Name)
		}
	}
	for _, what := range l.expected() {
		if what == strings.ToLower(what) { // a fixed word
			words = append(words, what)
		} else {
			words = append(words, names(l, what)...)
		}
	}
	return words
}

// flags returns the names of flags, or the values of one after "=".
func (l *Line) flags(current string, names Names) (words []string) {
	if flag, _, hasValue := strings.Cut(current, "="); hasValue {
		if f := findFlag(l.Command.Flags, strings.TrimLeft(flag, "-")); f != nil {
			for _, value := range names(l, "-"+f.Names()[0]) {
				words = append(words, flag+"="+value)
			}
		}
		return words
	}
	dashes := "-"
	if strings.HasPrefix(current, "--") {
		dashes = "--"
	}
	for _, f := range l.Command.VisibleFlags() {
		for _, name := range f.Names() {
			words = append(words, dashes+name)
		}
	}
	return words
}

// expected returns the alternatives for the next argument, from an ArgsUsage such as "SERVICE [TASK|RUN…]". A later
// form that begins with a flag, as in "[SERVICE] | -nodes [NODE]", applies if the line has that flag.
func (l *Line) expected() []string {
	var usage []string
	for i, form := range strings.Split(l.Command.ArgsUsage, " | ") {
		words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(form))
		switch {
		case i == 0:
			usage = words
		case len(words) > 0 && strings.HasPrefix(words[0], "-") && l.Values[words[0][1:]] != "":
			usage = words[1:]
		}
	}
	at := len(l.Args)
	if last := len(usage) - 1; at > last {
		if last < 0 || !strings.HasSuffix(usage[last], "…") {
			return nil
		}
		at = last
	}
	return strings.Split(strings.TrimSuffix(usage[at], "…"), "|")
}

// split returns the words of a line without their quotes. It expands nothing. The last word is the one at the cursor,
// and may be empty.
func split(line string) (words []string) {
	var word strings.Builder
	var quote rune
	isEscaped, isBegun := false, false
	for _, r := range line {
		switch {
		case isEscaped:
			word.WriteRune(r)
			isEscaped = false
		case r == '\\' && quote != '\'':
			isEscaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote = r
		case quote == 0 && unicode.IsSpace(r):
			if isBegun {
				words = append(words, word.String())
			}
			word.Reset()
			isBegun = false
			continue
		default:
			word.WriteRune(r)
		}
		isBegun = true
	}
	return append(words, word.String())
}
