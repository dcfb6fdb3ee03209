package nodesettings

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scrub"
)

// Show masks whatever may be a credential. In messages, the words of all that would be too many: a command line and
// the address of a backend have words that an error needs. These names tell them from passwords.
var (
	passwordName = regexp.MustCompile(`(?i)secret|token|passw|passphrase|credential|authoriz|bearer|cookie|keys?$|` +
		`(^|[_.-])(pass|pw|pwd|pin|psk|pat|jwt|hmac|auth|community)($|[_.-])`)
	placeName = regexp.MustCompile(`(?i)(^|[_.-])(type|host|hostname|port|region|zone|bucket|prefix|name|table|id|arn|` +
		`url|endpoint|address|namespace|organization|project|profile|context|workspace|user|username|` +
		`home|lang|log|no_proxy|files?|dir|path)$`)

	// authScheme stands before a password in a header.
	authScheme = regexp.MustCompile(`(?i)^(bearer|basic|token) `)
	// tokenWord may be a token, wherever it stands in a masked value.
	tokenWord = regexp.MustCompile(`[a-zA-Z0-9]{12,}`)
)

// Scrubber masks the credentials of the values, and their pieces, in other texts, such as the error of a driver.
func (all Values) Scrubber(drivers []core.Driver) *scrub.Scrubber {
	var secrets []scrub.Secret
	for _, text := range all.Secrets(drivers) {
		secrets = append(secrets, scrub.Secret{Value: text, Passwords: findTokens(text)})
	}

	for _, v := range all {
		var value any
		if json.Unmarshal(v.JSON, &value) == nil {
			secrets = append(secrets, findPasswords(v.Name, value, v.isSensitive(drivers))...)
		}
	}
	return scrub.New(secrets)
}

// findTokens returns the long words of a text that no language has.
func findTokens(text string) []string {
	return slices.DeleteFunc(tokenWord.FindAllString(text, -1), func(word string) bool {
		return !strings.ContainsAny(word, "0123456789") && word[1:] == strings.ToLower(word[1:])
	})
}

// isSensitive reports whether a version of the driver calls the attribute sensitive.
func (v Value) isSensitive(drivers []core.Driver) bool {
	return slices.ContainsFunc(drivers, func(d core.Driver) bool {
		isMarked := func(a core.Attribute) bool { return a.Name == v.Name && a.Sensitive }
		return string(d.Kind)+"/"+d.Name == v.Driver && slices.ContainsFunc(d.Target, isMarked)
	})
}

// findPasswords returns the texts in a value that have a password.
func findPasswords(name string, value any, isSensitive bool) (secrets []scrub.Secret) {
	switch value := value.(type) {
	case string:
		if passwords := passwordsOf(name, value, isSensitive); len(passwords) > 0 {
			secrets = append(secrets, scrub.Secret{Value: value, Passwords: passwords})
		}
	case []any:
		for _, item := range value {
			secrets = append(secrets, findPasswords(name, item, isSensitive)...)
		}
	case map[string]any:
		_, isStore := value["type"]
		for key, item := range value {
			if key == "key" && isStore { // names a file in a bucket
				key = "path"
			}
			secrets = append(secrets, findPasswords(key, item, isSensitive || namesPassword(name))...)
		}
	}
	return secrets
}

func namesPassword(name string) bool {
	return passwordName.MatchString(name) && !referenceName.MatchString(name)
}

// passwordsOf returns the parts of a text that are passwords. In a sensitive attribute, that is each text whose name or
// form does not say otherwise.
func passwordsOf(name, text string, isSensitive bool) []string {
	if namesPassword(name) {
		return []string{authScheme.ReplaceAllString(text, "")}
	}

	isPlace := placeName.MatchString(name) || scrub.IsAddress(text)
	isSwitch := slices.Contains([]string{"0", "1", "true", "false", "yes", "no", "on", "off"}, strings.ToLower(text))
	if !isSensitive || isPlace || isSwitch {
		return scrub.PasswordsIn(text)
	}
	return []string{text}
}
