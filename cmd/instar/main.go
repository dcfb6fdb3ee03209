// Command instar is the client of instard. It uses only the API.
//
// The commands are in internal, in one package for each subject: see commands. Subjects do not import each other. They
// share the packages ui, connect, follow, declaration, evidence, remote, secretkeys and secretsource.
package main

//go:generate go test -run TestReferenceIsCurrent . -update

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/access"
	"github.com/instarhq/instar/cmd/instar/internal/audit"
	"github.com/instarhq/instar/cmd/instar/internal/backup"
	"github.com/instarhq/instar/cmd/instar/internal/cluster"
	"github.com/instarhq/instar/cmd/instar/internal/deploy"
	"github.com/instarhq/instar/cmd/instar/internal/driver"
	"github.com/instarhq/instar/cmd/instar/internal/observe"
	"github.com/instarhq/instar/cmd/instar/internal/security"
	"github.com/instarhq/instar/cmd/instar/internal/task"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/build"
)

// version is set by the build of a release, with -X main.version. Otherwise main takes it from the Go build
// information.
var version = "dev"

func main() {
	version = build.Version(version)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// commands returns the commands of all subjects.
func commands(u *ui.UI) []*cli.Command {
	all := slices.Concat(
		deploy.Commands(u),
		task.Commands(u),
		observe.Commands(u),
		security.Commands(u),
		cluster.Commands(u),
		driver.Commands(u),
		audit.Commands(u),
		backup.Commands(u),
		access.Commands(u),
		[]*cli.Command{completionCommand(u), versionCommand(u)},
	)
	order := helpOrder()
	slices.SortFunc(all, func(a, b *cli.Command) int {
		return slices.Index(order, a.Name) - slices.Index(order, b.Name)
	})
	return all
}
