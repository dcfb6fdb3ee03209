package launch

import (
	"errors"
	"os"
)

// Session has the standard streams of a program to which a user is connected: three pipes, or three times a terminal.
type Session struct {
	In, Out, Err *os.File
	IsTerminal   bool
}

// Close closes the files. s may be nil.
func (s *Session) Close() error {
	switch {
	case s == nil:
		return nil
	case s.IsTerminal:
		return s.In.Close()
	}
	return errors.Join(s.In.Close(), s.Out.Close(), s.Err.Close())
}
