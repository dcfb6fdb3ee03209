package compose

import (
	"strings"
	"testing"
)

func TestNoteAboutProxiesWorksWhenPasted(t *testing.T) {
	proxies := Proxies{HTTPProxy: "http://p:3128", HTTPSProxy: "http://u:hidden@p:3128"}
	advice := func(more string) string {
		r, err := importFiles(t, "services:\n  web:\n    image: web\n    "+more+"\n", Options{Proxies: proxies})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range r.Notes {
			if _, line, found := strings.Cut(n.Text, "if it needs them, add "); found {
				return line
			}
		}
		return ""
	}

	line := advice("")
	if !strings.Contains(line, `http_proxy: "http://p:3128"`) || strings.Contains(line, "hidden") {
		t.Fatalf("the advice is %q", line)
	}
	if again := advice(line); again != "" {
		t.Errorf("the note stays: %s", again)
	}
}
