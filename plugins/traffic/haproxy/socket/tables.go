package socket

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Server is one row of show stat.
type Server struct {
	Backend, Name string
	Address       string // host:port
	Status        string // such as "UP", "DRAIN 1/2", "MAINT"
	Check         string // such as "L7OK", "L4CON"; "INI" before the first
	Sessions      int    // under way
	Total         uint64 // begun, without the attempts that were repeated
	Errors        uint64 // 5xx answers, and connections or answers that failed
	Unconnected   uint64 // the requests among Errors for which all attempts to connect have failed
	Served        uint64 // answers with 1xx or 2xx; HAProxy counts them at their head
	Declined      uint64 // answers with 3xx or 4xx
	IsTCP         bool   // it has no statuses
	Denied        uint64 // of a backend: the requests that its rules have answered
}

// Up reports whether the server gets requests, or would get them if it did not drain.
func (s Server) Up() bool {
	return strings.HasPrefix(s.Status, "UP") || s.Status == "DRAIN" || s.Status == "no check"
}

// Down reports whether the checks have failed.
func (s Server) Down() bool { return strings.HasPrefix(s.Status, "DOWN") }

// Maintenance reports whether the server is disabled.
func (s Server) Maintenance() bool { return strings.HasPrefix(s.Status, "MAINT") }

// Draining reports whether the server was set to drain.
func (s Server) Draining() bool { return strings.HasPrefix(s.Status, "DRAIN") }

// Servers reads the answer to show stat.
func Servers(text string) ([]Server, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	head, rest, _ := strings.Cut(strings.TrimPrefix(text, "# "), "\n")
	names := fields(nil, head)
	at := make([]int, len(columns))
	for i, name := range columns {
		at[i] = slices.Index(names, name)
		if at[i] < 0 {
			return nil, fmt.Errorf("show stat has no column %s: %.100q", name, text)
		}
	}
	var servers []Server
	var row []string
	for line := range strings.Lines(rest) {
		row = fields(row[:0], strings.TrimSuffix(line, "\n"))
		if len(row) < len(names)-1 || len(row) <= slices.Max(at) {
			continue
		}
		cell := func(c column) string { return row[at[c]] }
		number := func(c column) uint64 {
			n, _ := strconv.ParseUint(cell(c), 10, 64) // empty where it means nothing
			return n
		}
		// HAProxy counts a session for each attempt to connect, at the same server or at another one.
		repeated := min(number(total), number(retries)+number(redispatches))
		s := Server{
			Backend: cell(proxyName), Name: cell(serverName), Address: cell(address),
			Status: cell(status), Check: strings.TrimPrefix(cell(checkStatus), "* "),
			Sessions: int(number(current)), Total: number(total) - repeated, Unconnected: number(connectErrors),
			// HAProxy's own 502, 503 and 504 are not among the answers of a server.
			Errors: number(answers5xx) + number(connectErrors) + number(answerErrors),
			Served: number(answers1xx) + number(answers2xx), Declined: number(answers3xx) + number(answers4xx),
			IsTCP: cell(answers2xx) == "", Denied: number(denied),
		}
		servers = append(servers, s)
	}
	return servers, nil
}

// column is a column of show stat that is read. There are about a hundred, and their order depends on the version.
type column int

const (
	proxyName column = iota
	serverName
	current
	total
	status
	connectErrors
	answerErrors
	answers5xx
	checkStatus
	address
	retries
	redispatches
	answers1xx
	answers2xx
	answers3xx
	answers4xx
	denied
)

var columns = []string{
	"pxname", "svname", "scur", "stot", "status", "econ", "eresp", "hrsp_5xx", "check_status", "addr", "wretr", "wredis",
	"hrsp_1xx", "hrsp_2xx", "hrsp_3xx", "hrsp_4xx", "dreq",
}

// fields splits a line of comma-separated values. Values with a comma or a quote are in quotes.
func fields(into []string, line string) []string {
	for {
		end := strings.IndexByte(line, ',')
		if strings.HasPrefix(line, `"`) {
			end = quoted(line)
		}
		if end < 0 || end >= len(line) {
			return append(into, plain(line))
		}
		into, line = append(into, plain(line[:end])), line[end+1:]
	}
}

// quoted returns the end of the quoted value at the beginning of a line. Two quotes in a row stand for one.
func quoted(line string) int {
	for i := 1; i < len(line); i++ {
		if line[i] == '"' {
			if i+1 >= len(line) || line[i+1] != '"' {
				return i + 1
			}
			i++
		}
	}
	return len(line)
}

// plain removes the quotes of a value.
func plain(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	return strings.ReplaceAll(value[1:len(value)-1], `""`, `"`)
}

// Entry is a key of a map with its value.
type Entry struct{ Key, Value string }

// Entries reads the answer to show map.
func Entries(text string) []Entry {
	var entries []Entry
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 3 && strings.HasPrefix(fields[0], "0x") {
			entries = append(entries, Entry{fields[1], fields[2]})
		}
	}
	return entries
}

// Value reads the answer to get map. It returns only the value of exactly this key, because HAProxy may answer with a
// shorter key that matches.
func Value(text, key string) (value string, ok bool) {
	_, rest, ok := strings.Cut(text, `key="`+key+`", value="`)
	if !ok {
		return "", false
	}
	value, _, ok = strings.Cut(rest, `"`)
	return value, ok
}

// Rates reads the answer to show table of a table with integer keys and gpc0_rate: the rate by key.
func Rates(text string) map[int]uint64 { return readTable(text, "gpc0_rate") }

// Counts reads the answer to show table of a table with integer keys and gpc0: the count by key.
func Counts(text string) map[int]uint64 { return readTable(text, "gpc0") }

// NamedCounts reads the answer to show table of a table with string keys and gpc0: the count by key.
func NamedCounts(text string) map[string]uint64 { return maps.Collect(readColumn(text, "gpc0")) }

// readTable returns one column of a table with integer keys, by key.
func readTable(text, column string) map[int]uint64 {
	values := make(map[int]uint64)
	for key, count := range readColumn(text, column) {
		if n, err := strconv.Atoi(key); err == nil && n >= 0 {
			values[n] = count
		}
	}
	return values
}

// readColumn yields the keys of a table with their values in one column.
func readColumn(text, column string) iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for line := range strings.Lines(text) {
			key, count := "", uint64(0)
			for _, field := range strings.Fields(line) {
				name, value, _ := strings.Cut(field, "=")
				name, _, _ = strings.Cut(name, "(") // the period of a rate
				switch name {
				case "key":
					key = value
				case column:
					count, _ = strconv.ParseUint(value, 10, 64) // HAProxy writes numbers only
				}
			}
			if key != "" && !yield(key, count) {
				return
			}
		}
	}
}

// Sessions reads the answer to show sess: backend and server by the session's id.
func Sessions(text string) map[string][2]string {
	sessions := make(map[string][2]string)
	for line := range strings.Lines(text) {
		id, rest, ok := strings.Cut(line, ": ")
		if !ok || !strings.HasPrefix(id, "0x") {
			continue
		}
		var server [2]string
		for _, field := range strings.Fields(rest) {
			if name, value, _ := strings.Cut(field, "="); name == "be" {
				server[0] = value
			} else if name == "srv" {
				server[1] = value
			}
		}
		sessions[id] = server
	}
	return sessions
}

// IsLongLived reports, from the answer to show sess for one session, whether it is a TCP connection or an upgraded one.
func IsLongLived(text string) bool {
	return strings.Contains(text, " mode=tcp)") || strings.Contains(text, " rsp.st=MSG_TUNNEL")
}
