package setup

import (
	"context"
	"os"
	"os/exec"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// passwordSource returns what asks for the password of sudo: the program in SUDO_ASKPASS, or else the terminal. It
// returns nil if there is neither.
func passwordSource(ctx context.Context, u *ui.UI) func(destination string) (string, error) {
	prompt := func(destination string) string { return "Password for sudo on " + destination + " and the others: " }
	if program := os.Getenv("SUDO_ASKPASS"); program != "" {
		return func(destination string) (string, error) {
			cmd := exec.CommandContext(ctx, program, prompt(destination))
			cmd.Stderr = u.Err
			password, err := cmd.Output()
			return string(password), err
		}
	}

	terminal, isFile := u.In.(*os.File)
	if !isFile || !u.CanPrompt {
		return nil
	}
	return func(destination string) (string, error) {
		password, err := ui.ReadHidden(terminal, u.Err, prompt(destination))
		return string(password), err
	}
}
