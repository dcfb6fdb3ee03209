package clitest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/e2e/lib/generated"
)

// Reference returns the help of all commands of a program as Markdown. Flags of the program that its commands inherit
// are listed once, and those that many commands have are explained once.
func Reference(app *cli.App) string {
	var page reference
	for _, f := range app.Flags {
		page.global = append(page.global, f.String())
	}
	var rows []string
	for _, c := range visible(app.Commands) {
		rows = append(rows, generated.Row(linkTo(app.Name+" "+c.Name, c), generated.Text(c.Usage)))
	}
	page.WriteString(generated.Table(rows, "command", "what it does"))
	fmt.Fprintf(&page, "## %s\n\n", app.Name)
	page.writeCode(app.UsageText)
	page.writeDescription(app.Description)
	page.writeFlags(app.Flags)
	page.writeCommonFlags(app.Commands)
	for _, c := range visible(app.Commands) {
		page.writeCommand("##", app.Name+" "+c.Name, c)
	}
	return page.String()
}

type reference struct {
	strings.Builder
	global []string // the help of each flag of the program
	common []string // the rows of the table of common flags
}

func visible(commands []*cli.Command) []*cli.Command {
	return slices.DeleteFunc(slices.Clone(commands), func(c *cli.Command) bool { return c.Hidden })
}

func linkTo(path string, c *cli.Command) string {
	return fmt.Sprintf("[%#q](%s)", c.Name, generated.Anchor(path))
}

func (r *reference) writeCommand(heading, path string, c *cli.Command) {
	usage := generated.Text(c.Usage)
	fmt.Fprintf(r, "%s %s\n\n%s%s.", heading, path, strings.ToUpper(usage[:1]), usage[1:])
	if len(c.Aliases) > 0 {
		fmt.Fprintf(r, " Also: `%s`.", strings.Join(c.Aliases, "`, `"))
	}
	r.WriteString("\n\n")
	switch {
	case c.UsageText != "":
		r.writeCode(c.UsageText)
	case c.ArgsUsage != "":
		r.writeCode(path + " " + c.ArgsUsage)
	}
	r.writeDescription(c.Description)
	flags := c.Flags
	if r.inherits(flags) {
		flags = slices.DeleteFunc(slices.Clone(flags), r.isGlobal)
	}
	r.writeFlags(flags)

	// Only links: what each subcommand does follows right below.
	var links []string
	for _, sub := range visible(c.Subcommands) {
		links = append(links, linkTo(path+" "+sub.Name, sub))
	}
	if len(links) > 0 {
		fmt.Fprintf(r, "Commands: %s.\n\n", strings.Join(links, ", "))
	}

	for _, sub := range visible(c.Subcommands) {
		r.writeCommand(heading+"#", path+" "+sub.Name, sub)
	}
}

func (r *reference) isGlobal(f cli.Flag) bool { return slices.Contains(r.global, f.String()) }

// inherits reports whether a command has all flags of the program.
func (r *reference) inherits(flags []cli.Flag) bool {
	return !slices.ContainsFunc(r.global, func(help string) bool {
		return !slices.ContainsFunc(flags, func(f cli.Flag) bool { return f.String() == help })
	})
}

func (r *reference) writeCode(text string) {
	if text != "" {
		fmt.Fprintf(r, "```\n%s\n```\n\n", text)
	}
}

// writeDescription writes indented lines as code, and the others as paragraphs.
func (r *reference) writeDescription(description string) {
	var prose, code []string
	flush := func() {
		if len(prose) > 0 {
			r.WriteString(generated.Text(strings.Join(prose, " ")) + "\n\n")
		}
		r.writeCode(strings.Join(code, "\n"))
		prose, code = nil, nil
	}
	for line := range strings.SplitSeq(description, "\n") {
		indented, isCode := strings.CutPrefix(line, "  ")
		switch {
		case isCode:
			code = append(code, indented)
		case line == "":
			flush()
		case len(code) > 0, strings.HasPrefix(line, "Example"):
			flush()
			fallthrough
		default:
			prose = append(prose, line)
		}
	}
	flush()
}

func (r *reference) writeFlags(flags []cli.Flag) {
	var rows, common []string
	for _, f := range flags {
		if v, ok := f.(cli.VisibleFlag); ok && !v.IsVisible() {
			continue
		}
		if row := flagRow(f.(cli.DocGenerationFlag)); slices.Contains(r.common, row) {
			common = append(common, "`-"+f.Names()[0]+"`")
		} else {
			rows = append(rows, row)
		}
	}

	r.WriteString(generated.Table(rows, "flag", "meaning"))
	if len(common) > 0 {
		fmt.Fprintf(r, "[Common flags](#common-flags): %s.\n\n", strings.Join(common, ", "))
	}
}

// manyCommands is how many commands must have a flag with the same meaning to make it a common one.
const manyCommands = 5

// writeCommonFlags explains each name once, with its most frequent meaning.
func (r *reference) writeCommonFlags(commands []*cli.Command) {
	uses, usual := map[string]int{}, map[string]string{}
	for rest := visible(commands); len(rest) > 0; rest = append(rest[1:], visible(rest[0].Subcommands)...) {
		for _, f := range slices.DeleteFunc(rest[0].VisibleFlags(), r.isGlobal) {
			name, row := f.Names()[0], flagRow(f.(cli.DocGenerationFlag))
			uses[row]++
			if uses[row] >= manyCommands && uses[row] > uses[usual[name]] {
				usual[name] = row
			}
		}
	}

	r.common = slices.Sorted(maps.Values(usual))
	if len(r.common) > 0 {
		r.WriteString("### Common flags\n\nEach command names those that it has.\n\n")
		r.WriteString(generated.Table(r.common, "flag", "meaning"))
	}
}

func flagRow(f cli.DocGenerationFlag) string {
	usage, value := f.GetUsage(), "VALUE"
	if parts := strings.SplitN(usage, "`", 3); len(parts) == 3 { // as in the help, the first quote names the value
		usage, value = strings.Join(parts, ""), parts[1]
	}
	names := "`-" + strings.Join(f.Names(), "`, `-")
	if f.TakesValue() {
		names += " " + value
	}
	usage = generated.Text(usage)
	standard := strings.Trim(f.GetDefaultText(), `"`)
	if !slices.Contains([]string{"", "0", "0s", "false"}, standard) {
		usage += " (default: `" + standard + "`)"
	}
	if variables := f.GetEnvVars(); len(variables) > 0 {
		usage += " (environment: `" + strings.Join(variables, "`, `") + "`)"
	}
	return generated.Row(names+"`", usage)
}
