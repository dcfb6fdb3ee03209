package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"time"
)

// Config is the configuration in etc/shop.json. Environment variables take precedence.
type Config struct {
	Banner string `json:"banner"` // shown on every page; SHOP_BANNER
	// Work is the time for a page, the catalogue or an order. The shop handles them one after the other, as if it had one
	// connection to a database, so requests wait under load; SHOP_WORK=20ms.
	Work  Duration `json:"work"`
	Fault Fault    `json:"fault"`
}

// Fault makes the shop fail on purpose.
type Fault struct {
	// Crash makes the shop exit at its start, with this message; SHOP_CRASH.
	Crash string `json:"crash"`
	// NeverHealthy makes /healthz always answer 503; SHOP_NEVER_HEALTHY=true.
	NeverHealthy bool `json:"never_healthy"`
	// UnhealthyAfter makes /healthz answer 503 when this time has passed since the start. Everything
	// else keeps working. Zero means never; SHOP_UNHEALTHY_AFTER=5s.
	UnhealthyAfter Duration `json:"unhealthy_after"`
	// Errors is the share of pages, catalogues and orders that fail with 500; SHOP_ERRORS=0.02.
	Errors float64 `json:"errors"`
	// Later is how much longer each of them takes; SHOP_LATER=80ms.
	Later Duration `json:"later"`
	// Burn is the CPU time that each of them wastes; SHOP_BURN=10ms.
	Burn Duration `json:"burn"`
}

// slows reports whether requests get worse answers than usual.
func (f *Fault) slows() bool { return f.Errors > 0 || f.Later > 0 || f.Burn > 0 }

// Duration is a time.Duration with a JSON form such as "5s".
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler. An empty text means zero.
func (d *Duration) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*d = 0
		return nil
	}
	v, err := time.ParseDuration(string(text))
	if err != nil || v < 0 {
		return fmt.Errorf("%q is not a valid duration (example: 5s)", text)
	}
	*d = Duration(v)
	return nil
}

// LoadConfig reads the file at path, if it exists, and then the environment.
func LoadConfig(path string, env func(string) (string, bool)) (Config, error) {
	cfg := Config{Banner: "Good things, freshly replaced"}
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return cfg, err
	default:
		if err := json.Unmarshal(data, &cfg); err != nil {
			return cfg, fmt.Errorf("%s: %w", path, err)
		}
	}
	err = cfg.override(env)
	return cfg, err
}

func (c *Config) override(env func(string) (string, bool)) error {
	if v, ok := env("SHOP_BANNER"); ok {
		c.Banner = v
	}
	if v, ok := env("SHOP_WORK"); ok {
		if err := c.Work.UnmarshalText([]byte(v)); err != nil {
			return fmt.Errorf("SHOP_WORK: %w", err)
		}
	}
	if v, ok := env("SHOP_CRASH"); ok {
		c.Fault.Crash = v
	}
	if v, ok := env("SHOP_NEVER_HEALTHY"); ok {
		c.Fault.NeverHealthy = v == "true"
	}
	if v, ok := env("SHOP_ERRORS"); ok && v != "" {
		share, err := strconv.ParseFloat(v, 64)
		if err != nil || !(share >= 0 && share <= 1) {
			return fmt.Errorf("SHOP_ERRORS: %q is not a share such as 0.02", v)
		}
		c.Fault.Errors = share
	}
	for name, d := range map[string]*Duration{
		"SHOP_UNHEALTHY_AFTER": &c.Fault.UnhealthyAfter, "SHOP_LATER": &c.Fault.Later, "SHOP_BURN": &c.Fault.Burn,
	} {
		if v, ok := env(name); ok {
			if err := d.UnmarshalText([]byte(v)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// Identity identifies the instance that answers.
type Identity struct {
	Version  string `json:"version"`
	Revision string `json:"revision"` // the revision number; "0" outside of instar
	Instance string `json:"instance"`
	Pid      int    `json:"pid"`
}

// IdentityFromEnv reads the environment variables that instar sets.
func IdentityFromEnv(built string, env func(string) (string, bool)) Identity {
	get := func(name, other string) string {
		if v, ok := env(name); ok {
			return v
		}
		return other
	}
	return Identity{
		Version:  get("SHOP_VERSION", built),
		Revision: get("INSTAR_REVISION", "0"),
		Instance: get("INSTAR_INSTANCE", "none"),
		Pid:      os.Getpid(),
	}
}
