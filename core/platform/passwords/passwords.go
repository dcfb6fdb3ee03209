// Package passwords recognizes passwords by their names and their places, so that they stay out of the audit log.
package passwords

import (
	"regexp"
	"slices"
	"strings"
)

// passwordWords are the endings of names that announce a password inside of a text.
const passwordWords = `password|passwd|passphrase|requirepass|masterauth|[_.-]pass|pwd|secret|token|` +
	`(?:api|secret|master|access|auth|encryption)[_-]?key`

var (
	passwordNameRE = regexp.MustCompile(`(?i)password|passwd|passphrase|secret|^SERVICE_(REAL)?(BASE64|HEX)_|` +
		`(pass|.pwd|_pw|token|keys?|salt|pepper|credentials?|_psk)([_.\d-]|$)|_auth$`)
	// settingNameRE matches names that are about a password.
	settingNameRE = regexp.MustCompile(`(?i)[_.-](file|path|dir|url|uri|endpoint|host|port|user|username|name|id|type|` +
		`enabled?|length|size|ttl|timeout|expiry|expiration|lifetime|algorithm|method|header|prefix|policy|limit|realm)$|` +
		`(file|host)name$|_expir|public_?key|bypass|proxy_pass|valkey_`)
	switchRE = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|none|null|0|1|/run/secrets/.*)$`)
	optionRE = regexp.MustCompile(`(?i)^-[\w.-]*(` + passwordWords + `)$`)
	// placeREs find a password by its place in a text. The first group names it, and the second is its value.
	placeREs = []*regexp.Regexp{
		regexp.MustCompile(`(\w+)://[^\s:/@"']*:([^\s/"']+)@`),
		regexp.MustCompile(`()[^\s:]+:([^\s"']+)@tcp\(`),
		regexp.MustCompile(`(?i)([\w.-]*(?:` + passwordWords + `))["']?\]?[ \t]*[=:][ \t]*` + valuePattern),
		regexp.MustCompile(`(?im)(?:^|[\s\x00])(--?[\w.-]*(?:` + passwordWords + `)|--pass|requirepass)[ \x00]+` +
			valuePattern),
		regexp.MustCompile(`(redis|valkey|keydb)-cli\b[^|;&\n]*?[ \x00]-a[ \x00]+` + valuePattern),
		regexp.MustCompile(`(mysql|mariadb)[^|;&\n]*?[ \x00]-p` + valuePattern),
		regexp.MustCompile(`(curl)\b[^|;&\n]*?[ \x00](?:-u|--user)[ \x00]+["']?\w+:` + valuePattern),
		regexp.MustCompile(`(?i)(authorization): (?:bearer|basic) ` + valuePattern),
		regexp.MustCompile(`(?i)(password|identified by) ('[^'\n]+')`),
	}
	// computedRE matches what a script or a template evaluates, a path, and the next option.
	computedRE = regexp.MustCompile("^[-/=%]|^env:|^\\./|\\$[{(A-Za-z_]|[`(\\[{\\\\]")
)

const valuePattern = `("[^"\n\x00]+"|'[^'\n\x00]+'|[^\s\x00"';&|,<>)]+)`

// IsName reports whether a variable or a setting with a name has a password.
func IsName(name string) bool {
	isStrong := strings.HasPrefix(name, "SERVICE_PASSWORD") || strings.HasSuffix(strings.ToUpper(name), "PASSWORD")
	return isStrong || passwordNameRE.MatchString(name) && !settingNameRE.MatchString(name)
}

// IsOption reports whether an option of a command takes a password.
func IsOption(option string) bool { return optionRE.MatchString(option) }

// IsSwitch reports whether a value is no password, whatever its name says.
func IsSwitch(value string) bool { return switchRE.MatchString(value) }

// Replace replaces the passwords inside of a text. In code, such as a script, a value can be an expression. A zero byte
// separates the arguments of a command.
func Replace(text string, isCode bool, with func(name, value string) string) string {
	for i, place := range placeREs {
		for _, m := range slices.Backward(place.FindAllStringSubmatchIndex(text, -1)) {
			name, from, to := strings.TrimLeft(text[m[2]:m[3]], "-"), m[4], m[5]
			if text[from] == '"' || text[from] == '\'' {
				from, to = from+1, to-1
			}
			value, isURL := text[from:to], i < 2
			if (isCode || !isURL) && computedRE.MatchString(value) || strings.Contains(value, "\x00") {
				continue
			}
			if !IsName(name) {
				name += " password"
			}
			text = text[:from] + with(name, value) + text[to:]
		}
	}
	return text
}

// InCommand names a password that a command seems to have. It is empty if there is none.
func InCommand(arguments []string) (found string) {
	Replace(strings.Join(arguments, "\x00"), true, func(name, value string) string {
		if !IsSwitch(value) && !strings.HasPrefix(name, "no-") {
			found = strings.TrimSpace(name)
		}
		return value
	})
	return found
}
