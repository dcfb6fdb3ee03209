package main

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// processor has the counters of the processors since the start of the machine, in ticks.
type processor struct{ busy, total uint64 }

// readProcessor reads the first line of /proc/stat. If that is not possible, it returns the zero value.
func readProcessor() processor {
	data, err := os.ReadFile("/proc/stat")
	if err != nil {
		return processor{}
	}
	var user, nice, system, idle, wait, irq, softirq, steal uint64
	line, _, _ := strings.Cut(string(data), "\n")
	if _, err := fmt.Sscanf(line, "cpu %d %d %d %d %d %d %d %d",
		&user, &nice, &system, &idle, &wait, &irq, &softirq, &steal); err != nil {
		return processor{}
	}
	busy := user + nice + system + irq + softirq + steal
	return processor{busy, busy + idle + wait}
}

// since returns how busy the processors were, in percent.
func (p processor) since(before processor) float64 {
	if p.total == before.total {
		return 0
	}
	return 100 * float64(p.busy-before.busy) / float64(p.total-before.total)
}

// wanting returns the average number of runnable processes in the last five minutes.
func wanting() string {
	data, err := os.ReadFile("/proc/loadavg")
	fields := strings.Fields(string(data))
	if err != nil || len(fields) < 2 {
		return "?"
	}
	return fields[1]
}

// busy describes both values.
func busy(percent float64) string {
	return fmt.Sprintf("its processors were busy for %.0f%% of the time, and %s processes wanted one of the %d",
		percent, wanting(), runtime.NumCPU())
}
