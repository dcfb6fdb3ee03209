package agent

import "testing"

// Secrets in the output of an instance never reach the log, whatever their encoding.
func TestSecretsAreHidden(t *testing.T) {
	hidden := replaceSecrets(map[string][]byte{
		"db": []byte("p@ss/w\"ord\n"), "pin": []byte("1234"), "long": []byte("x1234y"),
		"key": []byte("-----BEGIN KEY-----\nMIIBVg\n}\n-----END KEY-----\n"),
	})
	for line, want := range map[string]string{
		`cannot log in with p@ss/w"ord`:          "cannot log in with (secret db)",
		"postgres://web:p%40ss%2Fw%22ord@db/web": "postgres://web:(secret db)@db/web",
		`{"password":"p@ss/w\"ord"}`:             `{"password":"(secret db)"}`,
		"Authorization: cEBzcy93Im9yZA==":        "Authorization: (secret db)",
		"x1234y and 1234":                        "(secret long) and (secret pin)",
		"  MIIBVg":                               "  (secret key)",
		"} else {":                               "} else {",
	} {
		if got := hidden.Replace(line); got != want {
			t.Errorf("%s\n%s, want\n%s", line, got, want)
		}
	}
}
