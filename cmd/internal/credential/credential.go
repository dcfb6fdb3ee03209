// Package credential reads the identity that environment variables name, for the client and the Terraform provider.
//
// A caller who names an identity must never get another one, which may have more rights: that of a saved login, or of
// the user at a socket. So a variable that is set and unusable is an error, and does not count as unset.
package credential

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
)

// The variables that name an identity.
const (
	EnvToken     = "INSTAR_TOKEN"
	envTokenFile = "INSTAR_TOKEN_FILE"
	envCertFile  = "INSTAR_CERT_FILE"
	envKeyFile   = "INSTAR_KEY_FILE"
)

// IsNamed reports whether one of the variables is set, also to an empty value.
func IsNamed() bool {
	return slices.ContainsFunc([]string{EnvToken, envTokenFile, envCertFile, envKeyFile}, func(variable string) bool {
		_, isSet := os.LookupEnv(variable)
		return isSet
	})
}

// Apply replaces the whole identity in the options, if the environment names one. The options must have their CA.
func Apply(o *client.Options) error {
	if !IsNamed() {
		return nil
	}
	token, err := Token()
	if err != nil {
		return err
	}
	certificate, key, err := readCertificate()
	if err != nil {
		return err
	}

	// A node would take the token, and ignore the certificate. Only a proxy before the nodes can need both.
	isAtNode := o.CA != "" || o.CADigest != ""
	if isAtNode && token != "" && certificate != "" {
		return core.Errorf(core.CodeInvalid, "the environment names two identities: a token, and %s", envCertFile).
			WithHint("for the certificate: unset %s %s. For the token: unset %s %s",
				EnvToken, envTokenFile, envCertFile, envKeyFile)
	}

	o.Token = token
	o.Certificate = certificate
	o.Key = key
	return nil
}

// Token returns the token that the environment names; empty: it names none.
func Token() (string, error) {
	direct, err := value(EnvToken)
	if err != nil {
		return "", err
	}
	inFile, err := content(envTokenFile)
	switch {
	case err != nil:
		return "", err
	case direct == "":
		return inFile, nil
	case inFile != "" && inFile != direct:
		return "", core.Errorf(core.CodeInvalid, "%s and %s name different tokens", EnvToken, envTokenFile).
			WithHint("unset one of them")
	}
	return direct, nil
}

func readCertificate() (certificate, key string, err error) {
	certificate, err = content(envCertFile)
	if err != nil {
		return "", "", err
	}
	key, err = content(envKeyFile)
	if err != nil {
		return "", "", err
	}
	if (certificate == "") != (key == "") {
		return "", "", core.Errorf(core.CodeInvalid, "%s and %s need each other", envCertFile, envKeyFile)
	}
	return certificate, key, nil
}

// value returns a variable; empty: it is not set.
func value(variable string) (string, error) {
	text, isSet := os.LookupEnv(variable)
	text = strings.TrimSpace(text)
	if isSet && text == "" {
		return "", core.Errorf(core.CodeInvalid, "%s is set, but empty", variable).
			WithHint("give it a value, or run: unset %s", variable)
	}
	return text, nil
}

// content returns the file that a variable names; empty: the variable is not set.
func content(variable string) (string, error) {
	path, err := value(variable)
	if err != nil || path == "" {
		return "", err
	}

	data, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	text := strings.TrimSpace(string(data))
	if text == "" {
		return "", core.Errorf(core.CodeInvalid, "%s names the empty file %s", variable, path)
	}
	return text, nil
}
