package serve

import (
	"os"
	"os/signal"
	"syscall"
)

// ignoreSignals makes the process survive the signals that it gets when the daemon or its terminal ends. They are
// caught and dropped instead of ignored, because child processes would inherit ignored signals.
func ignoreSignals() {
	drop := make(chan os.Signal, 1)
	signal.Notify(drop, syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	go func() {
		for range drop { // dropped
		}
	}()
}

// stopOnTerm stops the process at SIGTERM.
func (p *process) stopOnTerm() {
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	go func() {
		<-term
		p.logger.Info("stopping at SIGTERM")
		p.stop()
	}()
}
