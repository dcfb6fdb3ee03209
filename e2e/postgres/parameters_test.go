package postgres

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

func TestParametersAreInForceOrRefused(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	s.Inputs["parameters"] = `{ shared_preload_libraries = "pg_stat_statements", "pg_stat_statements.track" = "all" }`
	s.must(s.Deploy(t.Context()))

	s.step("no recorded statement has the password", func(s *site) {
		s.asSuperuser("create extension pg_stat_statements")
		const count = "select count(*) from pg_stat_statements where query like "
		if s.asSuperuser(count+"'alter database app %'") == "0" || s.asSuperuser(count+"'alter role app %'") != "0" {
			s.Errorf("the statements are %s", s.asSuperuser("select string_agg(query, '; ') from pg_stat_statements"))
		}
	})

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
}
