// Command instar-compute-docker is the compute driver that runs instances as containers. With the argument derive, it
// upgrades packages in an image for a patch.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/sdk/serve"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == "derive" {
		os.Exit(derive())
	}
	serve.Run(docker.New())
}

func derive() int {
	// The container must be removed, also if instard has died and no longer reads the output.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	id, err := docker.Derive(ctx, os.Stdin, os.Stderr)
	if err != nil {
		fmt.Fprintf(os.Stderr, "\n%v\n", err)
		return 1
	}
	fmt.Println(id)
	return 0
}
