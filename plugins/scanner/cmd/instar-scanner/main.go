// Command instar-scanner lists the packages inside artifacts and finds their vulnerabilities. instard starts it.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	_ "github.com/glebarez/sqlite" // grype's databases

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/plugins/scanner/bill"
	"github.com/instarhq/instar/plugins/scanner/match"
	"github.com/instarhq/instar/sdk/scan"
)

var version = "dev"

const usage = `usage:
  instar-scanner bill [-cyclonedx] KIND:PATH
      writes a bill of materials; KIND is dir, file, docker-archive, oci-archive, sbom or machine;
      with -cyclonedx in that format, for other programs
  instar-scanner advisories -into DIR FILE
      reads advisories into the new folder DIR: OSV, databases and reports of Grype and Trivy,
      CISA's catalogue of exploited vulnerabilities, OpenVEX, CycloneDX VEX
  instar-scanner match -advisories DIR [-advisories DIR ...]
      reads {"id": ..., "content": ...} of bills, one a line, and writes the findings of each
  instar-scanner version
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "instar-scanner: "+strings.ReplaceAll(err.Error(), "\n", "; "))
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) == 0 {
		return errors.New("a command is missing: bill, advisories, match or version (-h tells more)")
	}
	switch command, args := args[0], args[1:]; command {
	case "bill":
		return makeBill(args, out)
	case "advisories":
		return readAdvisories(args, out)
	case "match":
		return matchBills(ctx, args, in, out)
	case "version", "-version", "--version":
		_, err := fmt.Fprintln(out, program())
		return err
	case "help", "-h", "-help", "--help":
		_, err := io.WriteString(out, usage)
		return err
	default:
		return fmt.Errorf("%q is not a command: bill, advisories, match or version (-h tells more)", command)
	}
}

func program() string { return "instar-scanner " + version }

func makeBill(args []string, out io.Writer) error {
	flags := quiet("bill")
	standard := flags.Bool("cyclonedx", false, "for other programs")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("bill takes one artifact: instar-scanner bill dir:/srv/shop")
	}
	kind, path, ok := strings.Cut(flags.Arg(0), ":")
	if !ok || path == "" {
		return fmt.Errorf("%q does not say what kind of artifact it is: write dir:, file:, docker-archive:, "+
			"oci-archive:, sbom: or machine: before the path", flags.Arg(0))
	}
	if *standard {
		return bill.Export(scan.Kind(kind), path, out)
	}
	content, err := bill.Make(scan.Kind(kind), path)
	if err != nil {
		return err
	}
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(scan.Bill{
		Scanner: program(), Packages: len(content.Packages), Content: data,
		Complete: len(content.Unread) == 0, Unread: content.Gap(),
	})
}

func readAdvisories(args []string, out io.Writer) error {
	flags := quiet("advisories")
	into := flags.String("into", "", "the folder that is made")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *into == "" || flags.NArg() != 1 {
		return errors.New("advisories takes a folder and a file: instar-scanner advisories -into DIR FILE")
	}
	told, err := advisories.Read(flags.Arg(0), *into)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(told)
}

// folders is a flag that can be repeated.
type folders []string

func (f *folders) String() string { return strings.Join(*f, ", ") }

func (f *folders) Set(dir string) error {
	*f = append(*f, dir)
	return nil
}

func matchBills(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	flags := quiet("match")
	var from folders
	flags.Var(&from, "advisories", "a folder that `instar-scanner advisories` has made")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if len(from) == 0 || flags.NArg() != 0 {
		return errors.New(
			"match takes folders of advisories, and bills on standard input: instar-scanner match -advisories DIR")
	}
	m, err := match.Open(from)
	if err != nil {
		return err
	}
	return errors.Join(matchAll(ctx, m, in, out), m.Close())
}

func matchAll(ctx context.Context, m *match.Matcher, in io.Reader, out io.Writer) error {
	written := bufio.NewWriter(out)
	encoder := json.NewEncoder(written)
	decoder := json.NewDecoder(bufio.NewReaderSize(in, 1<<20))
	for number := 1; ; number++ {
		var subject scan.Subject
		err := decoder.Decode(&subject)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("bill %d on standard input is not valid JSON: %w", number, err)
		}
		found, err := m.Match(ctx, subject)
		if err != nil {
			return err
		}
		if err := errors.Join(encoder.Encode(found), written.Flush()); err != nil {
			return err
		}
	}
}

// quiet returns a flag set that prints nothing. Its errors are reported like all others.
func quiet(name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}
