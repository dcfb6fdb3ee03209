package restic

import (
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// credentials has, for each kind of store, the variables with which restic signs in.
var credentials = map[string][]string{
	"s3":    {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION"},
	"b2":    {"B2_ACCOUNT_ID", "B2_ACCOUNT_KEY"},
	"azure": {"AZURE_ACCOUNT_NAME", "AZURE_ACCOUNT_KEY", "AZURE_ACCOUNT_SAS"},
	"rest":  {"RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD"},
	"gs":    nil, "swift": nil, "sftp": nil, "rclone": nil,
}

var (
	// allowedVariable matches the settings of stores. Others, such as PATH, would choose what runs on the nodes.
	allowedVariable = regexp.MustCompile(`^((AWS|AZURE|B2|GOOGLE|OS|ST|RESTIC_REST|RESTIC_AWS)_[A-Z0-9_]+|` +
		`RESTIC_(CACERT|COMPRESSION|PACK_SIZE)|(?i:(https?|no)_proxy))$`)
	secretVariable = regexp.MustCompile(`KEY|SECRET|TOKEN|PASSWORD|SAS`)
	urlPassword    = regexp.MustCompile(`(://[^/:\s]*):\S*@`)
)

// Redact hides the passwords of the URLs in a text.
func Redact(text string) string { return urlPassword.ReplaceAllString(text, "$1:***@") }

// CredentialNames returns the usual variables with the credentials for an address.
func CredentialNames(address string) []string {
	kind, _, _ := strings.Cut(address, ":")
	return credentials[kind]
}

// StoreVariables returns the settings of stores in the environment of this process.
func StoreVariables() map[string]string {
	env := map[string]string{}
	for _, variable := range os.Environ() {
		if name, value, _ := strings.Cut(variable, "="); allowedVariable.MatchString(name) {
			env[name] = value
		}
	}
	return env
}

// addressWithLogin puts the credentials of a REST server into the address, unless that has some. restic reads their
// variables only since 0.16.1.
func (a *Access) addressWithLogin() string {
	user, password := a.Env["RESTIC_REST_USERNAME"], a.Env["RESTIC_REST_PASSWORD"]
	location, isREST := strings.CutPrefix(a.Address, "rest:")
	if !isREST || user+password == "" {
		return a.Address
	}

	server, err := url.Parse(location)
	if err != nil || server.User != nil {
		return a.Address
	}
	server.User = url.UserPassword(user, password)
	return "rest:" + server.String()
}

// Validate returns an error if the access cannot be right.
func (a *Access) Validate() error {
	kind, rest, _ := strings.Cut(a.Address, ":")
	_, isStore := credentials[kind]
	isBucketURL := kind == "s3" && strings.HasPrefix(rest, "//") // restic would take the bucket for a host
	if !path.IsAbs(a.Address) && (!isStore || rest == "" || isBucketURL || strings.ContainsAny(rest, " \t\r\n")) {
		return core.Errorf(core.CodeInvalid, "%q is not the address of a restic repository", Redact(a.Address)).
			WithHint("examples: /mnt/backups, s3:https://store.example/bucket, sftp:user@host:/backups, rest:https://host/")
	}
	if a.Password == "" || strings.ContainsRune(a.Password, 0) {
		return core.Errorf(core.CodeInvalid, "the password must be a text that is not empty")
	}
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		if !allowedVariable.MatchString(name) {
			return core.Errorf(core.CodeInvalid, "%q is not a variable of a store", name).
				WithHint("remove it, and keep only credentials such as AWS_ACCESS_KEY_ID")
		}
	}
	return nil
}
