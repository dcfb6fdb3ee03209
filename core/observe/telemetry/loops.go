package telemetry

var (
	loopRounds = counter("instar_loop_rounds_total",
		"Rounds of a loop of the leader, since the daemon started. From the leader only.", "loop")
	loopErrors = counter("instar_loop_errors_total",
		"Rounds of a loop that have failed, and are repeated with back-off. From the leader only.", "loop")
	loopDuration = counter("instar_loop_duration_seconds_total",
		"Time that a loop has spent in its rounds. From the leader only.", "loop")
	loopUndeclared = counter("instar_loop_undeclared_writes_total",
		"Writes of a kind that the loop has not declared; above 0 it is a bug. From the leader only.", "loop")
)

func (o output) addLoops(s *Sources) {
	for name, f := range s.Loops() {
		o.add(loopRounds, float64(f.Rounds), name)
		o.add(loopErrors, float64(f.Errors), name)
		o.add(loopDuration, f.Duration.Seconds(), name)
		o.add(loopUndeclared, float64(f.Undeclared), name)
	}
}
