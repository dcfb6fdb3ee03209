package main

import (
	"fmt"
	"os"
)

// processors has the ticks of the machine's processors at the last call of load.
type processors struct{ busy, all int64 }

// load returns the busy share of the processors since its last call. Programs with a low priority give way to a job, so
// their time counts as idle. If the kernel does not tell, the processors count as full.
func (p *processors) load() float64 {
	file, err := os.Open("/proc/stat")
	if err != nil {
		return 1
	}
	defer func() { _ = file.Close() }() // only read

	var name string
	var user, nice, system, idle, disk, interrupts, softInterrupts, stolen int64
	_, err = fmt.Fscan(file, &name, &user, &nice, &system, &idle, &disk, &interrupts, &softInterrupts, &stolen)
	if err != nil {
		return 1
	}

	before := *p
	p.busy = user + system + interrupts + softInterrupts + stolen
	p.all = p.busy + nice + idle + disk
	return float64(p.busy-before.busy) / float64(max(1, p.all-before.all))
}
