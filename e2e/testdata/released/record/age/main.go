// Age adds a history to the store in a data directory: age DIR. The store gets a short window of request ids, so that
// instard packs a history that is small enough for the repository.
package main

import (
	"context"
	"log"
	"os"

	"github.com/instarhq/instar/e2e/lib/history"
)

func main() {
	if err := history.Append(context.Background(), os.Args[1], history.Options{Records: 1200, Window: 100}); err != nil {
		log.Fatal(err)
	}
}
