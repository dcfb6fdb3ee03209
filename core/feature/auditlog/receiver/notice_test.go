package receiver

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func noticesOf(messages ...string) *Delivery {
	d := &Delivery{Name: "prod-g1-000000000017-000000000018"}
	for _, message := range messages {
		d.Notices = append(d.Notices, NewNotice("prod/4f/1", core.Notice{
			Seq: 17, Time: time.Unix(1_800_000_000, 0), Topic: core.TopicRollout, Severity: core.SeverityWarning,
			Service: "shop", Message: message,
		}))
	}
	return d
}

// A chat system gets the JSON of its template, whatever the text is.
func TestNoticesByWebhook(t *testing.T) {
	bodies := make(chan []byte, 4)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- append([]byte(r.URL.Path+" "), body...)
	}))
	t.Cleanup(server.Close)
	credentials := credentialsFor(t, nil, map[string]string{"secret": "whsec_c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"})
	message := "rollout shop/3 was rejected by ann: \"}], \\ <!all> {\nno"
	for template, want := range map[string]string{
		`{"text": "$text"}`: "prod: rollout shop/3 was rejected by ann: \"}], \\ <!all> { no", "": message,
		`{"text": "$html"}`: "prod: rollout shop/3 was rejected by ann: \"}], \\ &lt;!all&gt; { no",
	} {
		stream := core.Stream{Name: "chat", URL: server.URL, Content: core.StreamNotices, Template: template}
		Complete(&stream)
		to, err := Open(stream, credentials)
		if err != nil {
			t.Fatal(err)
		}
		if err := to.Send(t.Context(), noticesOf(message)); err != nil {
			t.Fatal(err)
		}
		_, body, _ := strings.Cut(string(<-bodies), " ")
		var text string
		if template != "" {
			var got struct{ Text string }
			err = json.Unmarshal([]byte(body), &got)
			text = got.Text
		} else {
			var got []Notice
			if err = json.Unmarshal([]byte(body), &got); err == nil && len(got) == 1 {
				text = got[0].Message
			}
		}
		if err != nil || text != want {
			t.Errorf("template %q: %s, %v, want %q", template, body, err, want)
		}
	}

	// The secret part of the address is in a file.
	for path, works := range map[string]bool{"/hooks/T1/secret": true, "": false} {
		address := server.URL + path
		if !works {
			address = "http://127.0.0.1:1/elsewhere"
		}
		to, err := Open(core.Stream{
			Name: "chat", URL: server.URL, Content: core.StreamNotices, Every: core.Duration(time.Second),
		}, credentialsFor(t, nil, map[string]string{"url": address}))
		if err != nil {
			t.Fatal(err)
		}
		err = to.Send(t.Context(), noticesOf("x"))
		if works && (err != nil || !strings.HasPrefix(string(<-bodies), path+" ")) ||
			!works && (err == nil || strings.Contains(err.Error(), "elsewhere")) {
			t.Errorf("address %s: %v", address, err)
		}
	}
}

func TestCheckNotices(t *testing.T) {
	for _, s := range []core.Stream{
		{URL: "smtp://mail.example", Content: core.StreamNotices},
		{URL: "smtp://mail.example?from=a@b.example&to=nobody", Content: core.StreamNotices},
		{URL: "smtp://mail.example?from=a@b.example&to=c@d.example"},
		{URL: "/var/log", Content: core.StreamNotices},
		{URL: "https://chat.example", Content: core.StreamNotices, Template: `{"text": $text}`},
		{URL: "https://chat.example", Content: core.StreamNotices, Template: `{"text": "hello"}`},
		{URL: "https://chat.example", Template: `{"text": "$text"}`},
	} {
		s.Name = "x"
		Complete(&s)
		if _, err := Check(&s); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("%+v is accepted: %v", s, err)
		}
	}
}

func TestRefusalsOfChatSystems(t *testing.T) {
	for _, c := range []struct {
		status           int
		retryAfter, body string
		pause            time.Duration
		text             string
	}{
		{http.StatusTooManyRequests, "30", "rate_limited", 30 * time.Second, "429 Too Many Requests (rate_limited)"},
		{http.StatusTooManyRequests, "0.5", `{"retry_after": 0.5}`, time.Second / 2, "429 Too Many Requests"},
		{http.StatusServiceUnavailable, "Fri, 31 Dec 2100 23:59:59 GMT", "", time.Hour, "503 Service Unavailable"},
		{http.StatusGone, "soon", "channel_is_archived", 0, "410 Gone (channel_is_archived)"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", c.retryAfter)
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		t.Cleanup(server.Close)
		err := (&webhook{url: server.URL, credentials: credentialsFor(t, nil, nil)}).Send(t.Context(), noticesOf("x"))
		if own, ok := core.AsError(err); !ok || own.RetryAfter != c.pause || !strings.HasSuffix(err.Error(), c.text) {
			t.Errorf("status %d: %#v, want a pause of %s and %q", c.status, err, c.pause, c.text)
		}
	}
}
