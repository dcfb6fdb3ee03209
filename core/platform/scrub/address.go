package scrub

import (
	"regexp"
	"strings"
)

var (
	scheme = regexp.MustCompile(`^[a-zA-Z][\w+.:-]*://`)
	// login matches the password before a host. It ends at the last @, because it may have any character unescaped.
	login = regexp.MustCompile(`^(?:.*?://[^:@]*:(.*)|[^\s:=]*:([^/:].*))@`)

	passwordKey = regexp.MustCompile(`(?i)(?:password|passwd|passphrase|[_-]pass|pwd|secret|token|key|sig)\s*=`)
	// nextKey ends a password in a connection string. After any other name, the password may go on.
	nextKey = regexp.MustCompile(`(?i)[\s;&](?:host|hostaddr|port|server|database|dbname|user|user id|uid|sslmode|` +
		`sslcert|sslrootcert|connect_timeout|application_name|options|search_path|target_session_attrs)\s*=`)
)

// PasswordsIn returns the passwords in a URL or a connection string, also if they are not escaped as they must be.
func PasswordsIn(address string) (passwords []string) {
	for line := range strings.Lines(address) {
		if match := login.FindStringSubmatch(line); match != nil {
			passwords = append(passwords, match[1]+match[2])
		}

		for _, key := range passwordKey.FindAllStringIndex(line, -1) {
			password := line[key[1]:]
			if next := nextKey.FindStringIndex(password); next != nil {
				password = password[:next[0]]
			}
			passwords = append(passwords, password)
		}
	}
	return passwords
}

// IsAddress reports whether a text is a URL or a connection string.
func IsAddress(text string) bool { return scheme.MatchString(text) || nextKey.MatchString(" "+text) }
