package credential

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"strings"
	"time"
)

const (
	// answerWithin is how long a helper may take. Some helpers call a server.
	answerWithin = 30 * time.Second
	// endWithin is how long a child process of a helper may keep its output open after the helper has ended.
	endWithin = time.Second
)

var helperRE = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// passed are the environment variables of this process that helpers inherit.
var passed = []string{
	"PATH", "HOME", "USER", "LOGNAME", "LANG", "TZ", "TMPDIR", "XDG_RUNTIME_DIR",
	"SSL_CERT_FILE", "SSL_CERT_DIR", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy",
}

func (f File) environment() []string {
	env := []string{} // not nil, which would mean the whole environment
	if me, err := user.Current(); err == nil {
		env = append(env, "HOME="+me.HomeDir) // systemd does not set it for services of root, and helpers need it
	}
	for _, name := range passed {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	for name, value := range f.Environment {
		env = append(env, name+"="+value) // the last value of a variable is used
	}
	return env
}

// ask runs docker-credential-NAME from PATH, like Docker's client.
func (f File) ask(ctx context.Context, name, key string) (Credential, error) {
	if !helperRE.MatchString(name) {
		return Credential{}, fmt.Errorf("%q is not a valid name of a credential helper (example: ecr-login)", name)
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	program := "docker-credential-" + name
	cmd := exec.CommandContext(ctx, program, "get") //nolint:gosec // the administrator names it
	cmd.Env = f.environment()
	cmd.Stdin = strings.NewReader(key)
	cmd.WaitDelay = endWithin
	var out bytes.Buffer
	cmd.Stdout = &out
	err := cmd.Run()
	if err != nil && strings.Contains(out.String(), "credentials not found") {
		return Credential{}, nil // the helper has no credential for this registry
	}
	if err != nil {
		// The output is not part of the error, because it may contain the secret.
		return Credential{}, fmt.Errorf("%s get for %s: %w", program, key, err)
	}
	var answer struct{ Username, Secret string }
	if err := json.Unmarshal(out.Bytes(), &answer); err != nil {
		return Credential{}, fmt.Errorf("%s get for %s: the output is not a JSON object with Username and Secret",
			program, key)
	}
	if answer.Username == "<token>" {
		return Credential{Token: answer.Secret}, nil
	}
	return Credential{Username: answer.Username, Password: answer.Secret}, nil
}
