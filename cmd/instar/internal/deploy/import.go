package deploy

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

func (u commands) importCommand() *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "write a declaration from the files of another tool",
		Subcommands: []*cli.Command{{
			Name: "compose", Usage: "write a declaration from files of Docker Compose", ArgsUsage: "[FILE...|FOLDER]",
			Description: "Writes PROJECT.hcl, validates it, and names each key that it has not converted. Later files " +
				"override earlier ones. For a folder, it reads the compose file with its override. Variables come from " +
				".env and -var, not from the shell. Never overwrites a file, and needs a daemon only for -set-secrets.\n" +
				"To keep the compose files as the source, use instar apply compose.yaml instead.\n\n" +
				"Examples:\n  instar import compose -out deploy\n" +
				"  instar import compose compose.yaml compose.prod.yaml -out deploy -keep-volumes -set-secrets",
			Flags: append(composeFlags(),
				&cli.StringFlag{Name: "out", Usage: "write the declaration into `DIR`", Value: "."},
				&cli.StringSliceFlag{Name: "var", Usage: "set a variable of the files: -var TAG=2 (may be repeated)"},
				&cli.BoolFlag{Name: "keep-volumes", Usage: "use the engine's volumes, with the data that Compose has left"},
				&cli.BoolFlag{Name: "set-secrets", Usage: "store the passwords of the files in secrets that have no value yet"},
			),
			Action: u.importCompose,
		}},
	}
}

// imported is the result of an import.
type imported struct {
	*compose.Result
	SecretsSet  []string `json:"secrets_set,omitempty"`
	SecretsKept []string `json:"secrets_kept,omitempty"` // they had a value
}

func (u commands) importCompose(c *cli.Context) error {
	o, err := composeOptions(c)
	if err != nil {
		return err
	}
	o.Out, o.KeepVolumes = c.String("out"), c.Bool("keep-volumes")

	folder := cmp.Or(c.Args().First(), ".")
	if info, err := os.Stat(folder); err == nil && info.IsDir() && c.NArg() <= 1 {
		if err := o.FindIn(folder, ""); err != nil {
			return ui.Failed("%v", err)
		}
	}
	if len(o.Files) == 0 {
		return ui.Failed("%s has no compose.yaml or docker-compose.yml", folder).WithHint("instar import compose FILE")
	}
	var r imported
	r.Result, err = compose.Import(c.Context, o)
	if err != nil {
		return ui.Failed("%v", err)
	}
	err = writeImported(r.Result)
	if err != nil {
		return err
	}
	sources, diags := spec.Load([]string{r.File})
	if !diags.HasErrors() {
		_, diags = sources.Evaluate(spec.Options{Variables: r.Required})
	}
	if diags.HasErrors() {
		return cmp.Or[error](u.Diagnose(c, sources, diags),
			ui.Failed("%s is written, but not valid", r.File).WithHint("correct it; its comments have the notes of the import"))
	}
	if c.Bool("set-secrets") {
		err = connect.Action(r.setSecrets)(c)
		if err != nil {
			return err
		}
	}
	return u.Show(c, r, func() error { return u.printImported(r, c.Bool("all-notes")) })
}

// writeImported accepts a file that has the same content, so that the command can be repeated with -set-secrets.
func writeImported(r *compose.Result) error {
	old, err := os.ReadFile(r.File)
	if err == nil && bytes.Equal(old, r.HCL) {
		return nil
	}
	err = os.MkdirAll(filepath.Dir(r.File), 0o755)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(r.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return ui.Failed("%s already exists", r.File).
			WithHint("remove it, or choose another folder with -out. To follow new versions: instar apply compose.yaml")
	}
	if err != nil {
		return err
	}
	_, err = f.Write(r.HCL)
	err = errors.Join(err, f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(r.File))
	}
	return nil
}

// setSecrets replaces no value: it may be newer than the files, and services would be rolled out with the old one.
func (r *imported) setSecrets(c *cli.Context, api *client.Client) error {
	for _, s := range r.Secrets {
		known, err := api.Secret(c.Context, s.Name)
		switch {
		case err != nil && !core.IsNotFound(err):
			return err
		case len(known.Values) > 0:
			r.SecretsKept = append(r.SecretsKept, s.Name)
		case s.Value != "":
			value := core.NewSecretValue{Value: []byte(s.Value), Services: s.Services}
			_, err = api.SetSecret(c.Context, connect.Write(c), s.Name, value)
			if err != nil {
				return err
			}
			r.SecretsSet = append(r.SecretsSet, s.Name)
		}
	}
	return nil
}

func (u commands) printImported(r imported, allNotes bool) error {
	for _, line := range r.NoteLines(allNotes) {
		u.Say("%s\n", line)
	}
	u.SayDone("%s declares %s, with %s\n", r.File, english.Count(len(r.Services), "service"),
		english.Count(len(r.Notes), "note"))
	if r.NodeConfig != "" {
		u.Say("next:  %s\n         %s\n", setting.Advice,
			strings.ReplaceAll(r.NodeConfig, "\n", "\n         "))
	}
	for _, s := range r.Secrets {
		command := "instar secret set " + s.Name + " -service " + strings.Join(s.Services, " -service ")
		switch {
		case slices.Contains(r.SecretsSet, s.Name):
			u.SayDone("secret %s is set\n", s.Name)
		case slices.Contains(r.SecretsKept, s.Name):
			u.Say("  secret %s keeps the value that it has in the cluster\n", s.Name)
		case s.Value != "":
			u.Say("next:  %s   # or repeat the import with -set-secrets\n", command)
		default:
			u.Say("next:  %s   # the files have no value for %q\n", command, s.Origin)
		}
	}
	arguments := r.File
	for _, name := range slices.Sorted(maps.Keys(r.Required)) {
		arguments += " -var " + name + "=VALUE"
	}
	u.Say("next:  instar plan %s   # it names each VOLUME of the images that needs a volume block\n", arguments)
	u.Say("next:  docker compose down   # if the project runs; without -v\n")
	u.Say("next:  instar apply %s\n", arguments)
	return nil
}
