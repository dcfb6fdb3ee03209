package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
)

// port is the port of all instances, on the loopback interface of their host.
const port = 8080

// fleet is a cluster in network namespaces. Node i runs on host i, starting with 1.
type fleet struct {
	options
	dir       string
	lab       *lab.Lab
	cluster   *node.Cluster
	listeners []net.Listener
}

func (f *fleet) size() int { return f.voters + f.workers }

// start creates the hosts and the cluster. Call close also after an error.
func (f *fleet) start(ctx context.Context) (err error) {
	f.bin, err = filepath.Abs(f.bin)
	if err != nil {
		return err
	}
	f.dir, err = node.TempDir()
	if err != nil {
		return err
	}
	if err := f.installDrivers(ctx); err != nil {
		return err
	}
	f.lab, err = lab.New(ctx, f.size())
	if err != nil {
		return err
	}
	for i := 1; i <= f.size(); i++ {
		listener, err := f.lab.Listen(ctx, i, "tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		f.listeners = append(f.listeners, listener)
		go answerChecks(listener)
	}
	f.cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: f.bin, Dir: f.dir, Voters: f.voters, Workers: f.workers, Port: 4748,
		Host: f.lab.Address, Wrap: f.lab.Wrap, NodeConfig: f.configOf,
	})
	return err
}

func (f *fleet) driverDir() string { return filepath.Join(f.dir, "drivers") }

// installDrivers builds the drivers, and adds them to the lock file of every node.
func (f *fleet) installDrivers(ctx context.Context) error {
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	compute, traffic := filepath.Join(f.driverDir(), "instar-compute-noop"), filepath.Join(f.driverDir(),
		"instar-traffic-noop")
	err = errors.Join(
		node.BuildPackage(ctx, repository, "./e2e/bench/rollout/noop", compute),
		node.BuildPackage(ctx, repository, "./e2e/bench/fleet/noop", traffic),
	)
	for i := 1; err == nil && i <= f.size(); i++ {
		err = node.Lock(ctx, f.bin, filepath.Join(f.dir, fmt.Sprint("n", i)), compute, traffic)
	}
	return err
}

func (f *fleet) configOf(i int) string {
	text := fmt.Sprintf("plugin_dirs = [%q]\nlog { level = \"warn\" }\ncompute \"noop\" \"local\" {}\n", f.driverDir())
	if i <= f.traffic {
		text += "traffic \"noop\" \"local\" {}\n"
	}
	return text
}

// answerChecks answers the health checks of all instances of a host.
func answerChecks(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.WriteString(conn, "ready") // without data, a check waits whether the server closes the connection
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}()
	}
}

// close kills the processes of all hosts, because the instances exist only in them.
func (f *fleet) close() error {
	var errs []error
	for _, listener := range f.listeners {
		errs = append(errs, listener.Close())
	}
	if f.lab != nil {
		for range 2 { // a process may have started another one meanwhile
			for i := 1; i <= f.size(); i++ {
				errs = append(errs, f.lab.Vanish(context.Background(), i))
			}
		}
		errs = append(errs, f.lab.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(f.dir))...)
}
