package postgres

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// dumpRows inserts rows with every character of ASCII but zero, the end mark of COPY, and binary data. Each takes more
// than 2 KiB in a dump.
const dumpRows = `insert into mixed select id,
	(select string_agg(chr(code), '') from generate_series(1, 127) code) || E'\r\n\\.\n\t密码' || id,
	decode(repeat(encode(sha512(int4send(id)), 'hex'), 15), 'hex') from generate_series(%d, %d) id`

// peakMemory runs a command, and prints its largest resident size. The tests raise GOGC, and an operator does not.
const peakMemory = `env -u GOGC /usr/bin/python3 -c 'import resource, subprocess, sys
subprocess.check_call(sys.argv[1:])
print("peak KiB:", resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, file=sys.stderr)' `

// moveLargeDump compares a dump of 50 MiB, which fills all of the client's buffers, with one of 150 MiB.
func (s *site) moveLargeDump() {
	s.shell("instar run db -- psql -c 'create database source' -c 'create database target'\n" +
		"instar run db -- psql source -c 'create table mixed (id integer primary key, line text, data bytea)'")
	small := s.moveDump(1, 25_000)
	large := s.moveDump(25_001, 77_000)
	s.shell("test $(stat -c %s ~/source.sql) -ge $((150 << 20)); rm ~/source.sql")

	const allowedGrowth = 40 << 10 // KiB; the peak depends on the timing of the garbage collector
	for i, direction := range []string{"export", "import"} {
		if large[i] > small[i]+allowedGrowth {
			s.Errorf("the client's %s has grown from %d to %d KiB", direction, small[i], large[i])
		}
	}
	s.shell("instar run db -- psql -c 'drop database source' -c 'drop database target'")
}

// moveDump adds rows to the database source, and copies it to target with the commands of the guide. It returns the
// client's peak memory for the export and the import, in KiB.
func (s *site) moveDump(first, last int) (peaks []int) {
	s.must(s.Write("../rows.sql", fmt.Sprintf(dumpRows, first, last)))
	s.shell("instar run db -- psql source -v ON_ERROR_STOP=1 <~/rows.sql\n" +
		"instar run db -- psql target -c 'drop table if exists mixed'")

	commands := strings.ReplaceAll(guide(s.T, "Operating", "sh")[1], "instar ", peakMemory+"instar ")
	out := s.shell(strings.NewReplacer(
		"pg_dump app", "pg_dump source", "psql app", "psql target", "app.sql", "~/source.sql").Replace(commands))

	// These dumps stay in the cluster, so no fault of instar can change both alike. Each has a random key for psql.
	s.shell(`instar run db -- bash -eo pipefail -c 'for name in source target; do
		pg_dump $name | grep -av "^.\(un\)\?restrict " | md5sum; done' >~/digests
		cat ~/digests; test $(wc -l <~/digests) = 2; test $(uniq ~/digests | wc -l) = 1`)

	for _, match := range regexp.MustCompile(`peak KiB: (\d+)`).FindAllStringSubmatch(out, -1) {
		peak, err := strconv.Atoi(match[1])
		s.must(err)
		peaks = append(peaks, peak)
	}
	if len(peaks) != 2 {
		s.Fatalf("want the peak memory of two commands, got %v", peaks)
	}
	return peaks
}
