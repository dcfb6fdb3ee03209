// Command advisories measures the scanner: run `make bench-advisories` in the root of the repository. It imports up
// to 10,000 advisories and compares them with up to 2,000 SBOMs with 150 packages each. Time and memory
// should grow at most linearly. It measures CPU time, so other load on the machine has no influence.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/sdk/scan"
)

func main() {
	rounds := flag.Int("rounds", 3, "how often each case is run")
	scanner := flag.String("scanner", "build/bin/instar-scanner", "the program that is measured")
	report.ParseFlags("-rounds 1")
	if err := run(*scanner, *rounds); err != nil {
		fmt.Fprintln(os.Stderr, "bench advisories:", err)
		os.Exit(1)
	}
}

const (
	mostAdvisories = 10_000
	mostSBOMs      = 2_000
	names          = 20_000 // number of packages
	inSBOM         = 150
	releases       = 50 // versions of each package; half of them are affected by an advisory
)

func run(scanner string, rounds int) (err error) {
	dir, err := os.MkdirTemp("", "instar-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var rows []report.Row
	sizes := []struct{ advisories, sboms int }{
		{mostAdvisories / 10, mostSBOMs},
		{mostAdvisories / 3, mostSBOMs},
		{mostAdvisories, mostSBOMs / 10},
		{mostAdvisories, mostSBOMs / 3},
		{mostAdvisories, mostSBOMs},
	}
	if report.IsShort() {
		sizes = []struct{ advisories, sboms int }{{mostAdvisories / 10, mostSBOMs / 100}}
	}
	for _, size := range sizes {
		var imports, matches, memory []float64
		for range rounds {
			imported, matched, err := measure(scanner, dir, size.advisories, size.sboms)
			if err != nil {
				return err
			}
			imports, matches, memory = append(imports, imported.seconds), append(matches,
				matched.seconds), append(memory, max(imported.megabytes, matched.megabytes))
		}
		name := fmt.Sprintf("%d advisories, %d bills", size.advisories, size.sboms)
		rows = append(rows,
			report.Row{Case: name, Subject: "instar", Metric: "import", Value: report.Median(imports), Unit: "s"},
			report.Row{Case: name, Subject: "instar", Metric: "match", Value: report.Median(matches), Unit: "s"},
			report.Row{Case: name, Subject: "instar", Metric: "memory", Value: report.Median(memory), Unit: "MiB"})
	}
	return report.Write(os.Stdout, "advisories", rows)
}

// cost is the CPU time and memory of a process.
type cost struct{ seconds, megabytes float64 }

func measure(scanner, dir string, advisories, sboms int) (imported, matched cost, err error) {
	file, folder := filepath.Join(dir, "osv.jsonl"), filepath.Join(dir, "advisories")
	if err := write(file, func(e *json.Encoder) error { return writeAdvisories(e, advisories) }); err != nil {
		return cost{}, cost{}, err
	}
	imported, err = execute(exec.Command(scanner, "advisories", "-into", folder, file))
	if err != nil {
		return cost{}, cost{}, err
	}
	file = filepath.Join(dir, "bills.jsonl")
	if err := write(file, func(e *json.Encoder) error { return writeSBOMs(e, sboms) }); err != nil {
		return cost{}, cost{}, err
	}
	in, err := os.Open(file)
	if err != nil {
		return cost{}, cost{}, err
	}
	defer in.Close() //nolint:errcheck // only read
	match := exec.Command(scanner, "match", "-advisories", folder)
	match.Stdin = in
	found := &counter{}
	match.Stdout = found
	matched, err = execute(match)
	if err == nil && found.bytes < int64(sboms)*20 {
		err = fmt.Errorf("%d bills were answered with %d bytes", sboms, found.bytes)
	}
	return imported, matched, err
}

type counter struct{ bytes int64 }

func (c *counter) Write(data []byte) (int, error) {
	c.bytes += int64(len(data))
	return len(data), nil
}

func execute(cmd *exec.Cmd) (cost, error) {
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return cost{}, fmt.Errorf("%w (make bench-advisories builds the scanner)", err)
	}
	used, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	if !ok {
		return cost{}, errors.New("this system does not tell what a process has used")
	}
	cpu := time.Duration(used.Utime.Nano() + used.Stime.Nano())
	return cost{seconds: cpu.Seconds(), megabytes: float64(used.Maxrss) / 1024}, nil
}

func write(path string, content func(*json.Encoder) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(f)
	return errors.Join(content(json.NewEncoder(buffered)), buffered.Flush(), f.Close())
}

// chance returns a random generator with a fixed seed.
func chance(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 1)) }

func writeAdvisories(out *json.Encoder, count int) error {
	r := chance(1)
	for n := range count {
		ecosystem, name := "npm", fmt.Sprintf("package-%d", r.IntN(names))
		if n%2 == 0 {
			ecosystem = "Debian:12"
		}
		err := out.Encode(map[string]any{
			"id": fmt.Sprintf("TEST-%d", n), "modified": "2025-01-01T00:00:00Z",
			"upstream": []string{fmt.Sprintf("CVE-2025-%05d", n)},
			"severity": []any{map[string]string{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"}},
			"affected": []any{map[string]any{
				"package": map[string]string{"ecosystem": ecosystem, "name": name},
				"ranges": []any{
					map[string]any{
						"type": "ECOSYSTEM",
						"events": []any{
							map[string]string{"introduced": "0"}, map[string]string{"fixed": fmt.Sprintf("1.%d.0", releases/2)},
						},
					},
				},
			}},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func writeSBOMs(out *json.Encoder, count int) error {
	r := chance(2)
	for n := range count {
		packages := make([]map[string]any, inSBOM)
		for i := range packages {
			packages[i] = map[string]any{
				"name": fmt.Sprintf("package-%d", r.IntN(names)), "version": fmt.Sprintf("1.%d.0", r.IntN(releases)),
				"type": "npm", "language": "javascript",
			}
			if i%2 == 0 {
				packages[i]["type"], packages[i]["distribution"] = "deb", 0
				delete(packages[i], "language")
			}
		}
		content, err := json.Marshal(map[string]any{
			"format": 1, "distributions": []any{map[string]string{"type": "debian", "version": "12", "codename": "bookworm"}},
			"packages": packages,
		})
		if err != nil {
			return err
		}
		if err := out.Encode(scan.Subject{ID: fmt.Sprintf("docker@sha256:%064d", n), Content: content}); err != nil {
			return err
		}
	}
	return nil
}
