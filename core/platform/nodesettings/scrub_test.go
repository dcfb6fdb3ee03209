package nodesettings

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

// passwordLetters stand in no message and in no escape, so each of them in a text is a piece of a password.
const (
	passwordLetters = "JKQVWXYZжщ"
	punctuation     = " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
)

// drawPassword returns words with punctuation and spaces between them.
func drawPassword(r *rand.Rand) string {
	draw := func(from string, most int) (text string) {
		runes := []rune(from)
		for range 1 + r.IntN(most) {
			text += string(runes[r.IntN(len(runes))])
		}
		return text
	}

	password := draw(passwordLetters, 9)
	for range 1 + r.IntN(4) {
		password += draw(punctuation, 2) + draw(passwordLetters, 9)
	}
	return password
}

// placesOfPasswords has the attributes of the bundled drivers that can have a password, and those of a vendor's. KEY
// is the entry of a map.
var placesOfPasswords = []struct {
	attribute, key, value string
	isSensitive           bool
}{
	{"backend", "conn_str", "postgres://tf:PASSWORD@db.example.com/states?sslmode=disable", true},
	{"backend", "conn_str", "host=db.example.com password=PASSWORD dbname=states", true},
	{"backend", "secret_key", "PASSWORD", true},
	{"env", "PGPASSWORD", "PASSWORD", true},
	{"env", "TF_VAR_database", "PASSWORD", true},
	{"env", "AWS_SECRET_ACCESS_KEY", "PASSWORD", true},
	{"registry_environment", "HTTPS_PROXY", "http://proxy:PASSWORD@10.0.0.1:3128", true},
	{"url", "", "https://reader:PASSWORD@prometheus.example.com", false},
	{"headers", "Authorization", "Bearer PASSWORD", false},
	{"database", "", "app:PASSWORD@tcp(db)/states", true},
	{"phrase", "", "PASSWORD", true},
}

// quotations returns what programs print of a value.
func quotations(r *rand.Rand, value, password string) []string {
	asJSON := func(text string) string {
		data, _ := json.Marshal(text)
		return string(data)
	}

	// A parser cuts at punctuation, and quotes a part.
	cuts := []int{0, len(value)}
	for at, c := range value {
		if strings.ContainsRune(punctuation, c) {
			cuts = append(cuts, at, at+1)
		}
	}
	a, b := cuts[r.IntN(len(cuts))], cuts[r.IntN(len(cuts))]
	part := value[min(a, b):max(a, b)]

	all := []string{
		value, password, strconv.Quote(part), "'" + part + "'", asJSON(part), asJSON(strconv.Quote(part)),
		strconv.QuoteToASCII(part), `"` + url.QueryEscape(part) + `"`, `"` + html.EscapeString(part) + `"`,
		url.PathEscape(value), url.UserPassword("tf", password).String(),
	}
	if _, err := url.Parse(value); err != nil {
		all = append(all, err.Error())
	}
	return all
}

func TestNoPieceOfAPasswordStaysInAMessage(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		for _, place := range placesOfPasswords {
			password := drawPassword(r)
			value := strings.Replace(place.value, "PASSWORD", password, 1)
			config, _ := json.Marshal(map[string]string{place.attribute: value})
			if place.key != "" {
				config, _ = json.Marshal(map[string]map[string]string{place.attribute: {place.key: value}})
			}
			scrubber := OfTarget(core.DriverCompute, "d", config).Scrubber([]core.Driver{{
				Kind: core.DriverCompute, Name: "d",
				Target: []core.Attribute{{Name: place.attribute, Sensitive: place.isSensitive}},
			}})

			for _, quoted := range quotations(r, value, password) {
				got := scrubber.Replace("cannot use " + quoted + " here")
				hasEscape := strings.Contains(got, `\u04`) || strings.Contains(got, "%D0") || strings.Contains(got, "%D1")
				hasPiece := hasEscape || strings.ContainsAny(got, passwordLetters)
				if hasPiece || !strings.HasPrefix(got, "cannot use ") {
					t.Errorf("of %s, the quotation %s becomes: %s", config, quoted, got)
				}
			}

			login := []byte("tf:" + password)
			for _, encoded := range []string{
				base64.StdEncoding.EncodeToString(login), base64.RawURLEncoding.EncodeToString(login), hex.EncodeToString(login),
			} {
				if got := scrubber.Replace("sent " + encoded); got != "sent "+Masked {
					t.Errorf("of %s, the encoded login becomes: %s", config, got)
				}
			}
		}
	}
}

func TestMessagesKeepWhatIsNoPassword(t *testing.T) {
	const config = `{"modules":["git::ssh://git@git.example.com/infra"],"env":{"TF_IN_AUTOMATION":"1","HOME":"/var/lib/tf",
		"AWS_REGION":"eu-central-1","TOKEN":"hvs4Xk9Qw2Lm7Zp1Rt5Vb8Nc"},
		"backend":{"type":"pg","key":"instar/terraform.tfstate",
		"conn_str":"host=db user=tf password=a kiwi/7 sslmode=disable"}}`
	scrubber := OfTarget(core.DriverCompute, "d", json.RawMessage(config)).Scrubber([]core.Driver{{
		Kind: core.DriverCompute, Name: "d",
		Target: []core.Attribute{{Name: "modules"}, {Name: "env", Sensitive: true}, {Name: "backend", Sensitive: true}},
	}})

	for message, want := range map[string]string{
		`pq: password authentication failed for user "tf" on host db`:   "",
		`terraform has exited with status 7, and instar needs a "1"`:    "",
		`"git::ssh://git@git.example.com/other" is not in /var/modules`: "",
		`missing "=" after "kiwi/7" in connection info string`:          `missing "=" after "%s" in connection info string`,
		`invalid port ":a" after host`:                                  `invalid port "%s" after host`,
		`lookup KIWI: no such host`:                                     `lookup %s: no such host`,
		`the token hvs4Xk9Qw2L... has expired`:                          `the token %s has expired`,
	} {
		if want == "" {
			want = message
		}
		if got := scrubber.Replace(message); got != strings.ReplaceAll(want, "%s", Masked) {
			t.Errorf("%s\nbecomes\n%s", message, got)
		}
	}

	// The author of a request must not learn which of its words are in a password.
	guesses := `"a" "b" "kiwi" "lime" "7"`
	if refusal := fmt.Sprint("no such module: ", guesses); scrubber.Except(guesses).Replace(refusal) != refusal {
		t.Errorf("guesses become: %s", scrubber.Except(guesses).Replace(refusal))
	}
}
