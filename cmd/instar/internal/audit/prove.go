package audit

import (
	"encoding/json"
	"os"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/textfile"
)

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
		return core.Errorf(core.CodeInvalid, "%s is not a proof: %w", path, err).WithHint("to create a proof: instar audit prove SEQ")
	}
	record, checkpoint, err := proof.Verify(known)
	if err != nil {
		return err
	}
	return u.Show(c, map[string]any{"record": record, "checkpoint": checkpoint}, func() error {
		signed := "signatures not checked (give trusted keys with -key)"
		if len(known.Keys) > 0 {
			signed = "signed by a given key"
		}
		u.Say("%s record %d is in the log %s of %d records\n  %s by %s at %s\n  %s\n", u.Style.Good("VERIFIED"), record.Seq,
			table.Clean(checkpoint.Head.Origin), checkpoint.Head.Size, record.Txn.Meta.Verb, table.Clean(record.Txn.Meta.Principal), record.Txn.Meta.Time, signed)
		return nil
	})
}
