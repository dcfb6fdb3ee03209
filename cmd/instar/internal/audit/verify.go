package audit

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/evidence"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/textfile"
)

// trust reads the keys that must have signed, from the flags or from the files that they name. A file may have several
// keys.
func trust(c *cli.Context) (audit.Trust, error) {
	var texts []string
	for _, k := range c.StringSlice("key") {
		data, err := textfile.Read(k)
		switch found := strings.Fields(string(data)); {
		case len(found) > 0:
			texts = append(texts, found...)
		case err == nil: // otherwise no signature would be checked
			return audit.Trust{}, core.Errorf(core.CodeInvalid, "%s has no key", k)
		case strings.Contains(k, "+"):
			texts = append(texts, strings.Split(k, ",")...)
		default:
			return audit.Trust{}, err
		}
	}
	keys, err := audit.Verifiers(texts...)
	return audit.Trust{Keys: keys}, err
}

func (u commands) auditVerify(c *cli.Context) error {
	known, err := trust(c)
	if err != nil {
		return err
	}
	known.Published, err = evidence.ReadAgainst(u.UI, c, known)
	if err != nil {
		return err
	}
	known.Live = c.NArg() == 0
	source, name, err := u.exportSource(c)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // it has been read to its end, or the error says why not
	started := time.Now()
	report, verifyErr := audit.VerifyExport(source, known)
	if err := u.Show(c, report, func() error { return u.printReport(name, &report, time.Since(started)) }); err != nil {
		return err
	}
	if verifyErr != nil && ui.ForPrograms(c) && report.Failure != nil {
		return ui.ErrReported
	}
	return verifyErr
}

// exportSource opens the named export, or streams one from the daemon.
func (u commands) exportSource(c *cli.Context) (io.ReadCloser, string, error) {
	if c.NArg() > 1 {
		return nil, "", ui.Usage("one file at a time")
	}
	if path := c.Args().First(); path != "" {
		f, err := os.Open(path)
		return f, path, err
	}
	api, err := connect.Client(c)
	if err != nil {
		return nil, "", err
	}
	if c.IsSet("against") { // this node must have all that was published
		if _, err := api.CurrentHead(c.Context); err != nil {
			return nil, "", err
		}
	}
	body, err := api.Export(c.Context)
	return body, "the log of " + api.Address(), err
}

func (u commands) printReport(name string, r *audit.Report, took time.Duration) error {
	if r.Failure != nil {
		u.Say("%s %s\n", u.Style.Bad("NOT VERIFIED"), name)
		return nil
	}
	signed := "signatures not checked (give trusted keys with -key)"
	if r.Signed {
		signed = "signed by the given keys"
	}
	u.Say("%s %s\n  origin   %s\n  records  %d, without gaps, from %s to %s\n  root     %s\n"+
		"  objects  %d, every write continues the one before\n  %s\n  %s in %d ms\n",
		u.Style.Good("VERIFIED"), name, table.Clean(r.Origin), r.Records, r.First.Local().Format(time.DateTime),
		r.Last.Local().Format(time.DateTime),
		r.Root, r.Objects, signed, table.Size(r.Bytes), took.Milliseconds())
	if r.Published != nil {
		u.printComparison(r.Published)
	}
	return nil
}

func (u commands) printComparison(c *audit.Comparison) {
	u.Say("  %s the first %d records match what was published: %d checkpoints and %d records\n",
		u.Style.Good("✔"), c.Through, c.Checkpoints, c.Records)
	if c.Newer > 0 {
		u.Say("  %s\n",
			u.Style.Warn(fmt.Sprintf("not compared: %d published checkpoints and records are newer than the export", c.Newer)))
	}
	if c.Lost > 0 {
		u.Say("  %s\n",
			u.Style.Warn(fmt.Sprintf("not compared: %d published checkpoints and records were written before a "+
				"restore discarded that part of the log", c.Lost)))
	}
	for _, origin := range c.Others {
		u.Say("  %s\n", u.Style.Warn("not compared: the published log "+table.Clean(origin)))
	}
}

func (u commands) auditProve(c *cli.Context) error {
	what, err := ui.OneArgument(c, "record or proof")
	if err != nil {
		return err
	}
	seq, err := strconv.ParseUint(what, 10, 64)
	if err != nil {
		return u.checkProof(c, what)
	}
	proof, err := u.makeProof(c, seq)
	if err != nil {
		return err
	}
	return u.ShowJSON(c, proof)
}

func (u commands) makeProof(c *cli.Context, seq uint64) (audit.Proof, error) {
	path := c.String("file")
	if path == "" {
		api, err := connect.Client(c)
		if err != nil {
			return audit.Proof{}, err
		}
		return api.Prove(c.Context, seq)
	}
	known, err := trust(c)
	if err != nil {
		return audit.Proof{}, err
	}
	f, err := os.Open(path)
	if err != nil {
		return audit.Proof{}, err
	}
	defer func() { _ = f.Close() }() // only read
	return audit.ProveExport(f, seq, known)
}

func (u commands) checkProof(c *cli.Context, path string) error {
	known, err := trust(c)
	if err != nil {
		return err
	}
	data, err := textfile.Read(path)
	if err != nil {
		return err
	}
	var proof audit.Proof
	if err := json.Unmarshal(data, &proof); err != nil {
		return core.Errorf(core.CodeInvalid, "%s is not a proof: %w", path, err).
			WithHint("to create a proof: instar audit prove SEQ")
	}
	record, signedHead, err := proof.Verify(known)
	if err != nil {
		return err
	}
	return u.Show(c, map[string]any{"record": record, "checkpoint": signedHead}, func() error {
		signed := "signatures not checked (give trusted keys with -key)"
		if len(known.Keys) > 0 {
			signed = "signed by a given key"
		}
		u.Say("%s record %d is in the log %s of %d records\n  %s by %s at %s\n  %s\n", u.Style.Good("VERIFIED"), record.Seq,
			table.Clean(signedHead.Head.Origin), signedHead.Head.Size, record.Txn.Meta.Verb,
			table.Clean(record.Txn.Meta.Principal), record.Txn.Meta.Time, signed)
		return nil
	})
}
