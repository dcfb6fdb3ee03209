package sso

import "github.com/instarhq/instar/sdk/kit/setting"

// SetupHint says how a cluster gets an identity provider.
var SetupHint = "for every voter, " + setting.Hint("sso {", `  issuer = "https://PROVIDER"`, `  client_id = "CLIENT"`,
	`  role "admin" { groups = ["GROUP"] }`, "}")

func roleHint(user string) string {
	return "an administrator can " +
		setting.Hint("sso {", `  role "viewer" { users = `+setting.Value([]string{user})+" }", "}")
}
