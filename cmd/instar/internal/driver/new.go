package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/driver/scaffold"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/build"
	"github.com/instarhq/instar/core"
)

func (u commands) driverNewCommand() *cli.Command {
	return &cli.Command{
		Name: "new", Usage: "create the source of a new driver", ArgsUsage: "NAME",
		Description: "The new Go module contains a small working driver, the conformance suite as its test, " +
			"continuous integration and a\n" +
			"release configuration. Replace the parts that are about the backend.\n\n" +
			"Example:\n  instar driver new example -kind compute -module github.com/acme/instar-compute-example",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "kind", Usage: "compute, traffic or metrics"},
			&cli.StringFlag{
				Name: "template",
				Usage: "for -kind traffic: with nginx, the driver writes the configuration of an existing proxy, " +
					"such as nginx or HAProxy, and reloads it",
			},
			&cli.BoolFlag{Name: "proto", Usage: "write only the .proto files, for a driver in a language other than Go"},
			&cli.StringFlag{Name: "module", Usage: "`PATH` of the Go module (default: example.com/instar-KIND-NAME)"},
			&cli.StringFlag{Name: "dir", Usage: "the new or empty `DIR` for the module (default: instar-KIND-NAME)"},
			&cli.StringFlag{
				Name: "sdk",
				Usage: "the `VERSION` of the sdk, or the folder of a checkout (default: the version of this instar, " +
					"or the checkout that contains the current folder)",
			},
		},
		Action: u.driverNew,
	}
}

func (u commands) driverNew(c *cli.Context) error {
	name, err := ui.OneArgument(c, "name of the new driver")
	if err != nil {
		return err
	}
	if c.String("kind") == "" {
		return ui.Usage("the flag -kind is missing").
			WithHint("-kind compute runs instances, -kind traffic moves requests to them, -kind metrics answers queries")
	}
	o := scaffold.Options{
		Name: name, Kind: core.DriverKind(c.String("kind")), Module: c.String("module"), Dir: c.String("dir"),
		Template: c.String("template"), Proto: c.Bool("proto"),
	}
	if o.Dir == "" {
		o.Dir = o.Binary()
	}
	if !o.Proto {
		o.SDK, err = chooseSDK(c.String("sdk"), c.App.Version, o.Dir)
		if err != nil {
			return err
		}
	}
	files, err := scaffold.Write(o)
	if err != nil {
		return err
	}
	result := map[string]any{"dir": o.Dir, "binary": o.Binary(), "files": files}
	return u.Show(c, result, func() error { return u.printNew(o, len(files)) })
}

func (u commands) printNew(o scaffold.Options, files int) error {
	if o.Proto {
		_, err := fmt.Fprintf(u.Out, "%s: the %d .proto files of the driver protocol. A driver is one executable file, %s.\n"+
			"docs/drivers/guide.md, \"On the wire\", has the rest of the protocol\n", o.Dir, files, o.Binary())
		return err
	}
	tidy := "go mod tidy       # gets the sdk"
	if o.SDK.Replace != "" {
		tidy = "make              # with the sdk in " + o.SDK.Replace
	}
	_, err := fmt.Fprintf(u.Out,
		"%s: %d files of a working %s driver. Next:\n  cd %s\n  %s\n  make test         # the conformance suite\n"+
			"  less README.md\n",
		o.Dir, files, o.Kind, o.Dir, tidy)
	return err
}

var (
	versionLike = regexp.MustCompile(`^v[0-9]`)
	release     = regexp.MustCompile(`^v?([0-9]+\.[0-9]+\.[0-9]+)$`)
	sdkModule   = regexp.MustCompile(`(?m)^module github\.com/instarhq/instar/sdk$`)
)

// chooseSDK finds the sdk for a module in dir.
func chooseSDK(given, version, dir string) (scaffold.SDK, error) {
	if versionLike.MatchString(given) && !isSDK(given) {
		return scaffold.SDK{Version: given}, nil
	}
	if given != "" {
		for _, folder := range []string{given, filepath.Join(given, "sdk")} {
			if isSDK(folder) {
				return replacement(folder, dir)
			}
		}
		return scaffold.SDK{}, ui.Usage("%s is neither a version nor the folder of instar's sdk", given).
			WithHint("examples: -sdk v1.2.3, -sdk ../instar/sdk")
	}
	if around, err := checkout(); err != nil || around != "" {
		if err != nil {
			return scaffold.SDK{}, err
		}
		return relative(around, dir)
	}
	if installed := build.SDK(); installed != "" {
		return scaffold.SDK{Version: installed}, nil
	}
	if m := release.FindStringSubmatch(version); m != nil {
		return scaffold.SDK{Version: "v" + m[1]}, nil
	}
	return scaffold.SDK{}, ui.Usage("this instar is not a release (%s), so the version of the sdk is unknown", version).
		WithHint("give -sdk VERSION, or -sdk DIR with the folder of a checkout")
}

func isSDK(folder string) bool {
	data, err := os.ReadFile(filepath.Join(folder, "go.mod"))
	return err == nil && sdkModule.Match(data)
}

// checkout finds the sdk of the checkout that contains the current folder, if there is one.
func checkout() (string, error) {
	folder, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("working directory: %w", err)
	}
	for {
		if sdk := filepath.Join(folder, "sdk"); isSDK(sdk) {
			return sdk, nil
		}
		parent := filepath.Dir(folder)
		if parent == folder {
			return "", nil
		}
		folder = parent
	}
}

// replacement is the path of folder for a go.mod in dir: absolute if it was given so, else relative.
func replacement(folder, dir string) (scaffold.SDK, error) {
	if filepath.IsAbs(folder) {
		return scaffold.SDK{Replace: filepath.Clean(folder)}, nil
	}
	return relative(folder, dir)
}

// relative returns the path from dir to folder.
func relative(folder, dir string) (scaffold.SDK, error) {
	target, err := filepath.Abs(folder)
	if err != nil {
		return scaffold.SDK{}, err
	}
	from, err := filepath.Abs(dir)
	if err != nil {
		return scaffold.SDK{}, err
	}
	// The parent exists. Resolve its symbolic links, or .. would lead to another folder.
	parent, err := filepath.EvalSymlinks(filepath.Dir(from))
	if errors.Is(err, fs.ErrNotExist) {
		return scaffold.SDK{}, core.Errorf(core.CodeInvalid, "%s does not exist", filepath.Dir(dir))
	}
	if err == nil {
		target, err = filepath.EvalSymlinks(target)
	}
	if err != nil {
		return scaffold.SDK{}, err
	}
	path, err := filepath.Rel(filepath.Join(parent, filepath.Base(from)), target)
	if err != nil {
		return scaffold.SDK{}, err
	}
	if !strings.HasPrefix(path, ".") {
		path = "./" + path
	}
	return scaffold.SDK{Replace: filepath.ToSlash(path)}, nil
}
