package postgres

import (
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// archiveFolder returns a directory of a user that all machines share.
func (s *site) archiveFolder(user string) string {
	dir := strings.TrimSpace(s.shell("dir=$(mktemp -d); chown " + user + " $dir; echo $dir"))
	s.Cleanup(func() { s.must(os.RemoveAll(dir)) })
	return dir
}

// archiveSegment ends the current segment of the WAL, and returns its name when PostgreSQL counts it as archived.
func (s *site) archiveSegment() string {
	segment := s.asSuperuser("select pg_walfile_name(pg_create_restore_point('test'))")
	s.asSuperuser("select pg_switch_wal()")
	s.awaitTrue("select last_archived_wal >= '" + segment + "' from pg_stat_archiver")
	return segment
}

func TestArchiveInADirectory(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	dir := s.archiveFolder("postgres")
	s.must(s.WriteSecret("archive.conf", "\ufeffrepo1-path="+dir+"\r\nrepo1-cipher-pass=sesame\r\n"+
		"archive-timeout=20\r\nrepo1-retention-diff=1\r\n"))

	// Only this test starts the tasks.
	commands := guide(t, "Starting the archive", "sh")
	s.shell(`sed -i 's/archive ? "[^"]*"/archive ? "0 0 1 1 *"/' modules/postgres/pg.hcl`)
	shared := guide(t, "A shared directory instead of S3", "hcl")[0]
	s.Overlays = shared[strings.Index(shared, "service"):strings.LastIndex(shared, "}")]
	s.must(s.Deploy(t.Context()))
	s.must(s.Write("db.hcl", shared))
	s.shell(commands[0] + "instar wait pg")
	s.shell(commands[1])
	if plain := s.shell("grep -rL ^Salted__ " + dir + " || true"); plain != "" {
		t.Errorf("these files are not encrypted: %s", plain)
	}

	s.step("settings", (*site).lowerConnections)

	const check = "instar task run pg archive-check"
	s.step("behind", func(s *site) {
		s.shell("chmod -R u-w " + dir)
		s.wantFailure(check, "is behind")
		s.shell("chmod -R u+w " + dir + "; (instar status || true) | grep 'task archive-check has failed'")
		s.shell(check)
	})
	s.step("a new primary fills a gap", func(s *site) {
		lost := s.archiveSegment()
		s.archiveSegment()
		s.shell("rm " + dir + "/archive/pg_1/*/*/" + lost + "-*")
		s.wantFailure(check, "it lacks "+lost)

		roles := s.roles()
		s.must(s.Switchover(s.Context(), roles))
		s.roles()
		s.shell("until instar status pg | grep -E '^" + roles.Standby + " .*primary'; do sleep 1; done; " + check)
		s.archiveSegment() // the next step needs two segments of the new timeline
	})
	s.step("gap", func(s *site) {
		s.shell("rm $(ls " + dir + "/archive/pg_1/*/*/*.zst | tail -n 2 | sed 1q)")
		s.wantFailure(check, "has a gap")
		s.wantFailure(commands[1], "has a gap")
		s.shell("instar task run pg archive-backup; " + check)
	})
	s.step("retention", func(s *site) {
		older := strings.TrimSpace(s.shell("ls -d " + dir + "/backup/pg_1/*D"))
		s.shell("instar task run pg archive-backup; test ! -e " + older + "\n" + commands[1])
	})
	s.step("restored", func(s *site) {
		s.shell(`name=$(instar volume snapshot pg | grep -Eo '[0-9]{8}t[0-9]{6}z' | sed -n 1p)
			instar volume restore pg $name -yes; touch ../restored`)
		s.roles()
		segment := s.archiveSegment()
		if found := s.shell("find " + dir + " -name '" + segment + "*' -newer ../restored"); found != "" {
			s.Errorf("the restored database has archived %s", found)
		}

		s.wantFailure(check, "was restored")
		s.shell("instar task run pg archive-start; ls " + dir + "/backup/pg_2")
	})
}
