package postgres

import (
	"net/url"
	"testing"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

func TestParametersAreInForceOrRefused(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	const parameters = `{ shared_preload_libraries = "pg_stat_statements,passwordcheck"
		"pg_stat_statements.track" = "all" }`
	s.Inputs["parameters"] = parameters
	s.Password = "sesame"
	s.must(s.Deploy(t.Context()))

	// passwordcheck refuses each statement that has this short password, but the deployment has set it.
	s.step("no statement has the password", func(s *site) {
		s.wantFailure(`instar run db -- psql -c "alter role app password 'sesame'"`, "password is too short")
	})
	s.step("no recorded statement has its verifier", func(s *site) {
		s.asSuperuser("create extension pg_stat_statements")
		const count = "select count(*) from pg_stat_statements where query like "
		if s.asSuperuser(count+"'alter database app %'") == "0" || s.asSuperuser(count+"'alter role app %'") != "0" {
			s.Errorf("the statements are %s", s.asSuperuser("select string_agg(query, '; ') from pg_stat_statements"))
		}
	})

	s.step("edit-config", (*site).editWithoutEffect)

	s.step("wrong entries", func(s *site) {
		for entry, want := range map[string]string{
			`shared_buffers = "256M"`:              `invalid value for parameter "shared_buffers": "256M"; Valid units`,
			`shard_buffers = "1GB"`:                `unrecognized configuration parameter "shard_buffers"`,
			`shared_preload_libraries = "missing"`: "shared_preload_libraries has missing, which is not installed",
		} {
			s.Inputs["parameters"] = "{ " + entry + " }"
			s.must(s.Declare())
			s.wantFailure("instar apply . -yes", want)
		}
		s.awaitTrue("select current_setting('pg_stat_statements.track') = 'all'")
	})

	s.step("require_tls", func(s *site) {
		s.Inputs["parameters"] = parameters
		s.Inputs["require_tls"] = "true"
		s.apply()
		s.roles()
		s.wantRefused(url.UserPassword("app", s.Password), "sslmode=disable")
		s.wantRefused(url.UserPassword("app", "wrong"), "sslmode=require")

		address := s.URL(s.Machines[0])
		address.RawQuery = "sslmode=require"
		_, err := s.QueryAt(s.Context(), address, "table orders")
		s.must(err)
	})
}

// editWithoutEffect makes edits that Patroni would store and ignore.
func (s *site) editWithoutEffect() {
	const show = "instar run pg-1 -- sh patroni.sh patronictl show-config"
	before := s.shell(show)
	for flags, want := range map[string]string{
		"-s 'postgresql.pg_hba=[hostnossl all all all reject]'": "set require_tls = true",
		"-s ttl=25 -s max_connections=200":                      "reads no setting max_connections",
		"--pg pg_stat_statements.track=top":                     "parameters sets pg_stat_statements.track",
		"--pg max_connections=10":                               "does not take max_connections = 10",
		"--pg shard_buffers=1GB":                                `unrecognized configuration parameter "shard_buffers"`,
	} {
		s.wantFailure(editConfig+flags, want)
	}
	if after := s.shell(show); after != before {
		s.Error("a refused edit has changed the configuration")
	}

	s.shell(editConfig + "--pg wal_keep_size=1GB")
	s.awaitTrue("select current_setting('wal_keep_size') = '1GB'")
}
