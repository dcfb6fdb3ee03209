package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
)

const service = "db"

const declaration = `service "db" {
  artifact { source = %[1]q }
  compute "process" {
    command = ["sh", "-c", <<-END
      test -s data/PG_VERSION || %[2]s/initdb -D data -U bench --auth=trust --no-sync
      exec %[2]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k ''
      END
    ]
    stop_signal = "SIGINT"
  }
  port "db" {}
  health "tcp" {}
  volume "data" {
    path = "data"
    %[3]s
  }
  route "db" {
    listen   = "%[5]s:%[4]d"
    protocol = "tcp"
    drain    = "100ms" # the clients of a database never close their connections
  }
  rollout { bake = "0s" }
}`

// database is PostgreSQL in a cluster whose nodes each have a new file system for their volumes.
type database struct {
	system  string
	dir     string
	bin     string // of PostgreSQL
	port    int    // of the route
	volume  string // the current attributes of the volume
	cluster *node.Cluster
	files   int // beside the database
	mounts  []string
	hosts   *lab.Lab // nil: the nodes are on the loopback interface
	entry   int      // the node whose proxy the clients use
}

// startDatabase always returns a database, which the caller must close. It has two nodes, of which the first has the
// proxy; with onHosts three voters, each with a proxy and a host that can die.
func startDatabase(ctx context.Context, system string, o options, onHosts bool) (db *database, err error) {
	db = &database{system: system}
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		return db, errors.New("PostgreSQL is missing: install the package postgresql")
	}
	db.bin = filepath.Dir(servers[0])
	repository, err := node.Repository()
	if err == nil {
		db.dir, err = node.TempDir()
	}
	if err == nil {
		db.port, err = node.FreePort()
	}
	if err != nil {
		return db, err
	}
	options := node.ClusterOptions{
		Bin: cmp.Or(o.bin, filepath.Join(repository, "build/bin")), Dir: db.dir, Voters: 1, Workers: 1,
		NodeConfig: func(i int) string {
			if i == 1 || onHosts {
				return "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n"
			}
			return "compute \"process\" \"local\" {}\n"
		},
	}
	if onHosts {
		db.hosts, err = lab.New(ctx, 3)
		if err != nil {
			return db, err
		}
		options.Voters, options.Workers = 3, 0
		options.Host, options.Port, options.Wrap = db.hosts.Address, 4748, db.hosts.Enter
	}
	db.cluster, err = node.StartCluster(ctx, options)
	if err != nil {
		return db, err
	}
	for _, n := range db.cluster.Nodes {
		if err := db.mountNew(ctx, o.images, filepath.Join(n.DataDir(), "volumes")); err != nil {
			return db, err
		}
	}
	anyFiles := os.DirFS(filepath.Join(repository, "examples/hello")) // PostgreSQL comes from the machine
	if err := os.CopyFS(filepath.Join(db.dir, "artifact"), anyFiles); err != nil {
		return db, err
	}
	err = db.deploy(ctx, "freeze")
	return db, err
}

// mountNew mounts a new file system. Its loop file has no name, so it disappears with the mount.
func (db *database) mountNew(ctx context.Context, images, at string) error {
	image, err := os.CreateTemp(images, "instar-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(image.Name()) }()
	if err := errors.Join(image.Truncate(40<<30), image.Close(), os.MkdirAll(at, 0o711)); err != nil {
		return err
	}
	if err := runProgram(ctx, "mkfs."+db.system, "-q", image.Name()); err != nil {
		return err
	}
	if err := runProgram(ctx, "mount", "-o", "loop", image.Name(), at); err != nil {
		return err
	}
	db.mounts = append(db.mounts, at)
	return nil
}

func runProgram(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

func (db *database) close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if db.cluster != nil {
		err = db.cluster.Teardown(ctx)
	}
	if db.hosts != nil {
		err = errors.Join(err, db.hosts.Close())
	}
	for _, at := range db.mounts {
		err = errors.Join(err, unix.Unmount(at, unix.MNT_DETACH))
	}
	return errors.Join(err, os.RemoveAll(db.dir))
}

func (db *database) instar(ctx context.Context, args ...string) error {
	if out, err := db.cluster.Nodes[0].CLI(ctx, args...); err != nil {
		return fmt.Errorf("instar %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// deploy sets snapshot_by, and returns when the database answers.
func (db *database) deploy(ctx context.Context, way string) error {
	return db.declare(ctx, fmt.Sprintf("snapshot_by = %q", way))
}

// declare sets the attributes of the volume, and returns when the database answers.
func (db *database) declare(ctx context.Context, volume string) error {
	if volume == db.volume {
		return nil
	}
	db.volume = volume
	listen := "127.0.0.1"
	if db.hosts != nil {
		listen = "0.0.0.0" // of a network namespace
	}
	file := filepath.Join(db.dir, "db.hcl")
	text := fmt.Sprintf(declaration, filepath.Join(db.dir, "artifact"), db.bin, volume, db.port, listen)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if err := db.instar(ctx, "apply", "-yes", file); err != nil {
		return err
	}
	return errors.Join(db.runUntilSuccess(ctx, "pg_isready"), db.removeSnapshots(ctx))
}

// removeSnapshots gives each round the same room, and the same shared blocks.
func (db *database) removeSnapshots(ctx context.Context) error {
	api := db.cluster.Nodes[0].API
	snapshots, err := api.VolumeSnapshots(ctx, client.List{})
	for _, s := range snapshots.Items {
		_, failure := api.RemoveVolumeSnapshot(ctx, client.Write{}, s.Service, s.Name)
		err = errors.Join(err, failure)
	}
	return err
}

// checkRestored takes a snapshot by freeze under load, restores it, and lets PostgreSQL verify all tables and indexes.
func (db *database) checkRestored(ctx context.Context) error {
	if err := db.deploy(ctx, "freeze"); err != nil {
		return err
	}
	if _, _, err := db.measureWait(ctx, "volume", "snapshot", service); err != nil {
		return err
	}
	view, err := db.cluster.Nodes[0].API.Volume(ctx, service, "data")
	if err != nil {
		return err
	}
	if err := db.instar(ctx, "volume", "restore", service, view.LastSnapshot.Name, "-yes"); err != nil {
		return err
	}
	if err := db.runUntilSuccess(ctx, "pg_isready"); err != nil {
		return err
	}
	return db.verify(ctx, "the restored snapshot")
}

// verify lets PostgreSQL check all tables and indexes.
func (db *database) verify(ctx context.Context, what string) error {
	if err := db.runClient(ctx, "pg_amcheck", "--install-missing", "--heapallindexed", "--jobs=2"); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%s: %s passes pg_amcheck\n", db.system, what)
	return nil
}

// otherNode returns the node that does not have the volume.
func (db *database) otherNode(ctx context.Context) (string, error) {
	view, err := db.cluster.Nodes[0].API.Volume(ctx, service, "data")
	if view.Volume.Node == db.cluster.Names[0] {
		return db.cluster.Names[1], err
	}
	return db.cluster.Names[0], err
}

func (db *database) resetPeakMemory() (err error) {
	for _, n := range db.cluster.Nodes {
		err = errors.Join(err, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Pid()), []byte("5"), 0o200))
	}
	return err
}

// peakMemory returns the most resident memory that one instard has had since resetPeakMemory, in MiB.
func (db *database) peakMemory() (peak float64, err error) {
	for _, n := range db.cluster.Nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
		if err != nil {
			return 0, err
		}
		_, value, _ := strings.Cut(string(status), "VmHWM:")
		var kib float64
		if _, err := fmt.Sscan(value, &kib); err != nil {
			return 0, fmt.Errorf("the peak memory of instard: %w", err)
		}
		peak = max(peak, kib/1024)
	}
	return peak, nil
}
