package passwords

import (
	"strings"
	"testing"
)

func TestInCommand(t *testing.T) {
	for command, want := range map[string]string{
		"mysqldump|-uroot|-ps3cret|shop":            "mysql password",
		"env|PGPASSWORD=s3cret|psql":                "PGPASSWORD",
		"psql|-c|ALTER USER shop PASSWORD 's3cret'": "PASSWORD",
		"psql|postgres://shop:s3cret@db/shop":       "postgres password",
		"redis-cli|-a|s3cret|ping":                  "redis password",
		"mongosh|--password|s3cret":                 "password",

		`sh|-c|mysqldump -p"$MYSQL_PASSWORD" shop`: "",
		"mysql|-p|shop":                  "",
		"psql|-p|5432|shop":              "",
		"pg_dump|--no-password|shop":     "",
		"app|--password-file=/run/word":  "",
		"app|--allow-empty-password=yes": "",
		"cat|/etc/passwd":                "",
	} {
		if got := InCommand(strings.Split(command, "|")); got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}
