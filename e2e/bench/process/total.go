package process

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// Total is the usage of several processes.
type Total struct {
	CPU time.Duration
	// Proportional counts each resident page once: processes that share it each have a part. Anonymous is the part that
	// is in no file, which the kernel cannot drop.
	Proportional, Anonymous int64
}

// Sum adds up the usage of processes. It leaves out those that have ended.
func Sum(pids []int) (total Total) {
	for _, pid := range pids {
		usage, err := Read(pid)
		if err != nil {
			continue
		}
		total.CPU += usage.CPU
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
		total.Proportional += bytesOf(string(text), "Pss")
		total.Anonymous += bytesOf(string(text), "Pss_Anon")
	}
	return total
}

func bytesOf(rollup, field string) int64 {
	_, rest, _ := strings.Cut(rollup, "\n"+field+":")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib) // an ended process has no fields
	return kib << 10
}
