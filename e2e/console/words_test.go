package console

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// decisions reads what the overview has concluded, without the sentences of the API: headings, badges, buttons and
// links, and how many entries each list has.
const decisions = `[...document.querySelectorAll('.concerns, .selection, .map tbody th')].flatMap((part) =>
	[...part.querySelectorAll('h3, h4, li > b, .badge, button, a, ul')].map((element) =>
		element.getAttribute('href') ?? (element.matches('ul') ? element.children.length : element.textContent))
).join(', ')`

var sentenceRE = regexp.MustCompile(`"(message|brief|hint|reason|waiting|text|next|trouble)":"(?:[^"\\]|\\.)+"`)

// scramble replaces each sentence in an answer of the API by random words.
func scramble(answer []byte) []byte {
	words := strings.Fields("plum ladder violet harbour quiet seven lantern")
	return sentenceRE.ReplaceAllFunc(answer, func(field []byte) []byte {
		rand.Shuffle(len(words), func(i, j int) { words[i], words[j] = words[j], words[i] })
		text, _ := json.Marshal(strings.Join(words, " "))
		return sentenceRE.Expand(nil, slices.Concat([]byte(`"$1":`), text), field, sentenceRE.FindSubmatchIndex(field))
	})
}

// checkOtherWords opens a view of p again, behind a proxy that scrambles the sentences. The console must conclude the
// same.
func (c *cluster) checkOtherWords(t *testing.T, b browser, p *tab, view string) {
	t.Helper()
	address := c.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if !slices.Contains([]string{"/v1/status", "/v1/cluster/check", "/v1/volumes"}, r.URL.Path) {
			node.ServeHTTP(w, r)
			return
		}

		r.Header.Del("Accept-Encoding")
		answer := httptest.NewRecorder()
		node.ServeHTTP(answer, r)
		w.WriteHeader(answer.Code)
		_, _ = w.Write(scramble(answer.Body.Bytes())) // the browser may have left
	})

	other := b.open(t, address)
	other.visit(view)
	other.see("lantern")

	var want, got string
	if !eventually(func() bool {
		want, got = p.eval(decisions), other.eval(decisions)
		return want == got
	}) {
		t.Errorf("with other words, the console concludes\n%s\ninstead of\n%s", got, want)
	}
}
