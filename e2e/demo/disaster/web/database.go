package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const queryTimeout = 5 * time.Second

// database is one connection to PostgreSQL. psql holds it, so that the module needs no driver.
type database struct {
	mu   sync.Mutex
	psql *exec.Cmd // nil: not connected
	in   io.Writer
	out  *bufio.Reader
}

// query returns the rows of a statement, one a line. After a failure, the next query connects again.
func (d *database) query(ctx context.Context, statement string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if err := d.connect(); err != nil {
		return "", err
	}

	psql := d.psql
	defer time.AfterFunc(queryTimeout, func() { _ = psql.Process.Kill() }).Stop()

	// psql exits at an error, so the dot means success.
	fmt.Fprintf(d.in, "%s;\n\\echo -n .\n", statement)
	rows, err := d.out.ReadString('.')
	if err != nil {
		d.psql = nil
		return "", fmt.Errorf("psql: %w", errors.Join(err, psql.Wait()))
	}
	return strings.TrimSuffix(rows, "."), nil
}

func (d *database) connect() error {
	if d.psql != nil {
		return nil
	}

	psql := exec.Command("psql", "-XqAt", "-v", "ON_ERROR_STOP=1")
	psql.Stderr = os.Stderr
	in, err := psql.StdinPipe()
	if err != nil {
		return err
	}
	out, err := psql.StdoutPipe()
	if err != nil {
		return err
	}
	if err := psql.Start(); err != nil {
		return err
	}

	d.psql, d.in, d.out = psql, in, bufio.NewReader(out)
	return nil
}
