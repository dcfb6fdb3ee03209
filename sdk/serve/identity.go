package serve

import (
	"crypto/tls"
	"fmt"
	"os"

	"github.com/instarhq/instar/sdk/wire"
)

// tlsFromEnv reads the key pair that the daemon has created for this launch.
func tlsFromEnv() (*tls.Config, error) {
	var own wire.Identity
	var host []byte
	for _, f := range []struct {
		env  string
		into *[]byte
	}{
		{wire.EnvCertificate, &own.Certificate}, {wire.EnvKey, &own.Key}, {wire.EnvHostCertificate, &host},
	} {
		path := os.Getenv(f.env)
		if path == "" {
			return nil, fmt.Errorf("%s is not set: the daemon does not support this driver's protocol", f.env)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.env, err)
		}
		*f.into = data
	}
	return wire.ServerTLS(own, host)
}

// forgetEnvironment removes the variables of the launch. Otherwise programs that the driver starts would inherit them,
// and a daemon that looks for lost drivers would find them, too.
func forgetEnvironment() {
	for _, name := range []string{
		wire.EnvCertificate, wire.EnvKey, wire.EnvHostCertificate, wire.EnvLog, wire.EnvLogLevel,
		wire.Handshake.MagicCookieKey,
	} {
		_ = os.Unsetenv(name) // fails only for invalid names
	}
}
