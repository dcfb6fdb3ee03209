package security

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) sbomCommand() *cli.Command {
	revision := &cli.IntFlag{Name: "revision", Usage: "the `REVISION` of the service (default: the serving one)"}
	return &cli.Command{
		Name: "sbom", Usage: "packages in the artifacts of services: list, show, import", Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the artifacts in use, with their bills of materials",
				Description: "Example:\n  instar sbom list", Action: connect.NoArgument(u.sbomList),
			},
			{
				Name: "show", Usage: "list the packages in an artifact", ArgsUsage: "SERVICE|DIGEST",
				Description: "Examples:\n  instar sbom show web\n  instar sbom show web -cyclonedx > web.cdx.json",
				Flags:       []cli.Flag{revision, &cli.BoolFlag{Name: "cyclonedx", Usage: "print it in the CycloneDX format"}},
				Action:      connect.OneArgument("service or digest", u.sbomShow),
			},
			{
				Name: "import", Usage: "import a bill of materials from your build", ArgsUsage: "FILE",
				Description: "Reads CycloneDX, SPDX and syft's JSON. The bill replaces the one that instar has made.\n\n" +
					"Examples:\n  instar sbom import web.cdx.json -of web\n" +
					"  instar sbom import web.spdx.json -of docker@sha256:0123…   (before it is deployed)",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "of", Usage: "the artifact: a `SERVICE`, a digest, or DRIVER@DIGEST"}, revision,
					ui.ReasonFlag(),
				}, Action: connect.OneArgument("file", u.sbomImport),
			},
		},
	}
}

func (u commands) sbomList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Bills, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("ARTIFACT", "DIGEST", "SERVICES", "PACKAGES", "MADE", "BY")
		for i := range items {
			b := &items[i]
			packages, made, by := strconv.Itoa(b.Packages), table.Ago(b.Made), b.By
			switch {
			case b.Failure != "":
				packages, by = u.Style.Warn("unknown"), u.Style.Bad(table.Clean(b.Failure))
			case b.Document == "":
				packages, made, by = u.Style.Warn("unknown"), "", "not scanned yet"
			case b.Gap() != "":
				packages, by = u.Style.Warn(packages+" + unknown"), table.Clean(b.Gap())
			case b.Origin == core.BillAttached:
				by += ", from the attached bill"
			}
			t.Row(table.Clean(b.Source), short(b.Digest), strings.Join(b.Services, ", "), packages, made, by)
		}
		return t.Write(u.Out, u.Style)
	})
}

// short returns the first 12 digits of a digest.
func short(digest core.Digest) string {
	text := strings.TrimPrefix(string(digest), "sha256:")
	return text[:min(len(text), 12)]
}

func (u commands) sbomShow(c *cli.Context, api *client.Client, name string) error {
	sbom, err := api.Bill(c.Context, name, c.Int("revision"))
	if err != nil {
		return err
	}
	if c.Bool("cyclonedx") {
		if sbom.Document == "" {
			return core.Errorf(core.CodeNotFound, "the contents of %s are unknown", sbom.Source).
				WithHint("for the reason: instar sbom show %s", name)
		}
		return u.ShowJSON(c, cycloneDX(&sbom))
	}
	return u.Show(c, sbom, func() error {
		switch {
		case sbom.Failure != "":
			u.Say("the contents of %s are %s: %s\n",
				table.Clean(sbom.Source), u.Style.Warn("unknown"), table.Clean(sbom.Failure))
			return nil
		case sbom.Document == "":
			u.Say("the contents of %s are %s: it has not been scanned yet\n", table.Clean(sbom.Source), u.Style.Warn("unknown"))
			return nil
		}
		t := table.New("PACKAGE", "VERSION", "TYPE")
		for _, p := range sbom.Contains {
			t.Row(table.Clean(p.Name), table.Clean(p.Version), table.Clean(p.Type))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		u.Say("\n%d packages in %s, found %s by %s\n",
			sbom.Packages, table.Clean(sbom.Source), table.Ago(sbom.Made), table.Clean(sbom.By))
		if gap := sbom.Gap(); gap != "" {
			u.Say("the rest is %s: %s\n", u.Style.Warn("unknown"), table.Clean(gap))
		}
		return nil
	})
}

// component is a part of a CycloneDX document.
type component struct {
	Type    string `json:"type"`
	Ref     string `json:"bom-ref,omitempty"`
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	PURL    string `json:"purl,omitempty"`
}

// cycloneDX writes an SBOM in the format of CycloneDX 1.6, with what instar knows.
func cycloneDX(sbom *core.BillContent) any {
	components := make([]component, len(sbom.Contains))
	for i, p := range sbom.Contains {
		components[i] = component{
			Type: "library", Ref: fmt.Sprintf("package-%d", i+1), Name: p.Name, Version: p.Version, PURL: p.PURL,
		}
	}
	type metadata struct {
		Timestamp string    `json:"timestamp"`
		Component component `json:"component"`
	}
	return struct {
		Format     string      `json:"bomFormat"`
		Version    string      `json:"specVersion"`
		Revision   int         `json:"version"`
		Metadata   metadata    `json:"metadata"`
		Components []component `json:"components"`
	}{
		"CycloneDX", "1.6", 1,
		metadata{
			sbom.Made.Format("2006-01-02T15:04:05Z07:00"),
			component{
				Type: "application", Ref: "artifact", Name: cmp.Or(sbom.Source, sbom.Driver), Version: string(sbom.Digest),
			},
		},
		components,
	}
}

func (u commands) sbomImport(c *cli.Context, api *client.Client, path string) error {
	if c.String("of") == "" {
		return ui.Usage("the flag -of is missing: the artifact of the bill").WithHint("instar sbom import %s -of web", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	sbom, err := api.ImportBill(c.Context, connect.Write(c), c.String("of"), c.Int("revision"), file)
	if err != nil {
		return err
	}
	return u.Done(c, sbom, "imported %d packages of %s", sbom.Packages, table.Clean(sbom.Driver+" "+short(sbom.Digest)))
}
