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

func TestPiecesOfSecretsAreHidden(t *testing.T) {
	values := map[string][]byte{
		"url": []byte("postgres://web:kiwi/lime@db/orders\n"), "phrase": []byte("top secret plum"),
		"file": []byte("[mail]\nserver = smtp\npassword = fig tree\n"),
	}
	for line, want := range map[string]string{
		`invalid port ":kiwi" after host`:        `invalid port "(masked)" after host`,
		"plum: not found in top secret plum":     "(masked): not found in (secret phrase)",
		"unknown option tree":                    "unknown option (masked)",
		"postgres has no orders for mail by web": "postgres has no orders for mail by web",
	} {
		if got := withoutPieces(newPieceScrubber(values), replaceSecrets(values).Replace(line)); got != want {
			t.Errorf("%s\n%s, want\n%s", line, got, want)
		}
	}
}
