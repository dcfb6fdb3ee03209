// Command audit compares the speed of verifying an exported log with that of hashing the same records with SHA-256:
// run `go run ./e2e/bench/audit` in the root of the repository. Verification hashes every record and every inner
// node, decodes each record and follows every object. The target is half the speed of hashing. Both use the same
// number of processors. Records per second are in wall time; the CPU time is comparable also on a busy machine.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/sdk/kit/english"
)

func main() {
	rounds := flag.Int("rounds", 7, "how often each case is run, in turn with the others")
	megabytes := flag.Int("mb", 64, "size of the log")
	report.ParseFlags("-rounds 1 -mb 1")
	if err := run(*rounds, *megabytes<<20); err != nil {
		fmt.Fprintln(os.Stderr, "bench audit:", err)
		os.Exit(1)
	}
}

// rollout has the sizes in bytes of the records of a rollout of the shop in the README, because the log of a cluster
// mostly consists of such records.
var rollout = []int{
	1903, 779, 345, 345, 345, 526, 418, 418, 418, 770, 220, 230, 1556, 220, 869, 1057, // a new version
	2370, 124, 220, 230, 1552, 220, 865, 1059, // a rollback
}

// envelope is the approximate size of a record without its value.
const envelope = 140

// logs returns the logs to verify: one with typical records, and others with records of equal size.
func logs() (names []string, values [][]int) {
	names, values = []string{"as of rollouts"}, [][]int{nil}
	for _, record := range rollout {
		values[0] = append(values[0], max(2, record-envelope))
	}
	for _, size := range []int{256, 1024, 16 << 10} {
		names, values = append(names, fmt.Sprintf("%d B values", size)), append(values, []int{size})
	}
	return names, values
}

func run(rounds, size int) error {
	var rows []report.Row
	names, values := logs()
	for i, name := range names {
		log, err := makeLog(size, values[i])
		if err != nil {
			return err
		}
		for _, processors := range slices.Compact([]int{1, runtime.GOMAXPROCS(0)}) {
			measured, err := log.measure(rounds, processors, name+", "+english.Count(processors, "core"))
			if err != nil {
				return err
			}
			rows = append(rows, measured...)
		}
	}
	return report.Write(os.Stdout, "audit", rows)
}

// exported is a log, as records and as an export.
type exported struct {
	records [][]byte
	bytes   int
	file    []byte
}

// makeLog writes a log with about size bytes of values. Their sizes repeat the list.
func makeLog(size int, sizes []int) (*exported, error) {
	ctx := context.Background()
	s := coretest.NewStore()
	const objects = 1000
	for i, written := 0, 0; written < size; i++ {
		value := []byte(`"` + strings.Repeat("v", sizes[i%len(sizes)]-2) + `"`)
		written += len(value)
		op := core.Op{Kind: core.KindInstanceStatus, ID: fmt.Sprintf("shop-%05d", i%objects), Value: value}
		if i >= objects {
			op.IfSeq = uint64(i + 1 - objects)
		}
		meta := core.Meta{
			Principal: "agent:n1", Verb: "instance.report", RequestID: fmt.Sprintf("0123456789-%d", i), Cause: uint64(i),
		}
		if _, err := s.Propose(ctx, core.Txn{Meta: meta, Ops: []core.Op{op}}); err != nil {
			return nil, err
		}
	}
	var out bytes.Buffer
	head, err := audit.Export(ctx, &out, s)
	if err != nil {
		return nil, err
	}
	e := &exported{file: out.Bytes()}
	for seq := uint64(1); seq <= head.Size; seq++ {
		record, err := s.Record(ctx, seq)
		if err != nil {
			return nil, err
		}
		e.records = append(e.records, record.Raw)
		e.bytes += len(record.Raw)
	}
	return e, nil
}

// subject is one of the two compared operations.
type subject struct {
	name         string
	run          func(processors int) error
	seconds, cpu []float64
}

// measure runs both in turn with the given number of processors, so that other load on the machine affects both.
func (e *exported) measure(rounds, processors int, name string) ([]report.Row, error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
	verify := subject{name: "instar", run: func(int) error { return e.verify() }}
	bare := subject{name: "sha256", run: e.hash}
	for range rounds {
		for _, s := range []*subject{&verify, &bare} {
			if err := s.once(processors); err != nil {
				return nil, fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	var rows []report.Row
	for _, s := range []*subject{&verify, &bare} {
		row := func(metric string, value float64, unit string) {
			rows = append(rows, report.Row{Case: name, Subject: s.name, Metric: metric, Value: value, Unit: unit})
		}
		took, cpu, records := report.Median(s.seconds), report.Median(s.cpu), float64(len(e.records))
		row("records", records/took, "1/s")
		row("throughput", float64(e.bytes)/took/1e6, "MB/s")
		row("share of sha256", report.Median(bare.seconds)/took, "")
		row("cpu", cpu/records*1e9, "ns/record")
		row("share by cpu", report.Median(bare.cpu)/cpu, "")
	}
	return rows, nil
}

func (s *subject) once(processors int) error {
	runtime.GC()
	begin, used := time.Now(), cpuTime()
	if err := s.run(processors); err != nil {
		return err
	}
	s.seconds = append(s.seconds, time.Since(begin).Seconds())
	s.cpu = append(s.cpu, (cpuTime() - used).Seconds())
	return nil
}

// cpuTime returns the user and system time of this process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // cannot fail for the own process
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func (e *exported) verify() error {
	result, err := audit.VerifyExport(bytes.NewReader(e.file), audit.Trust{})
	if err == nil && result.Records != uint64(len(e.records)) {
		err = errors.New("not every record was verified")
	}
	return err
}

// hash only hashes the records, with the given number of processors.
func (e *exported) hash(processors int) error {
	var group sync.WaitGroup
	part := (len(e.records) + processors - 1) / processors
	for begin := 0; begin < len(e.records); begin += part {
		group.Go(func() {
			for _, record := range e.records[begin:min(begin+part, len(e.records))] {
				sink(sha256.Sum256(record))
			}
		})
	}
	group.Wait()
	return nil
}

//go:noinline
func sink([sha256.Size]byte) {}
