package acme

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"
)

// standIn answers as https://developers.cloudflare.com/api/resources/dns/subresources/records/ and
// https://developers.cloudflare.com/api/resources/zones/methods/list/ describe. It has the zone example.com.
type standIn struct {
	records map[string]cloudflareRecord // by id
}

type cloudflareRecord struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
}

func (s *standIn) RoundTrip(r *http.Request) (*http.Response, error) {
	const records = "/client/v4/zones/z1/dns_records"
	w, query := httptest.NewRecorder(), r.URL.Query()
	answer := func(result string) { fmt.Fprintf(w, `{"success": true, "errors": [], "result": %s}`, result) }
	asJSON := func(found ...cloudflareRecord) string {
		text, _ := json.Marshal(found)
		return string(text)
	}

	switch id, isOne := strings.CutPrefix(r.URL.Path, records+"/"); {
	case r.Header.Get("Authorization") == "Bearer offline":
		return nil, syscall.ENETUNREACH
	case r.URL.Host != "api.cloudflare.com" || r.Header.Get("Authorization") != "Bearer right":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"success": false, "errors": [{"code": 9109, "message": "Invalid access token"}]}`)
	case r.URL.Path == "/client/v4/zones" && query.Get("name") == "example.com":
		answer(`[{"id": "z1", "name": "example.com"}]`)
	case r.URL.Path == "/client/v4/zones":
		answer(`[]`)
	case r.Method == http.MethodPost:
		var record cloudflareRecord
		if err := json.NewDecoder(r.Body).Decode(&record); err != nil {
			return nil, err
		}
		record.ID, record.Name = fmt.Sprint(len(s.records)), strings.TrimSuffix(record.Name, ".example.com")+".example.com"
		for _, old := range s.records {
			if old.Name == record.Name && old.Content == record.Content {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"errors": [{"code": 81058, "message": "An identical record already exists."}]}`)
				return w.Result(), nil
			}
		}
		s.records[record.ID] = record
		answer(strings.Trim(asJSON(record), "[]"))
	case r.Method == http.MethodDelete && isOne:
		delete(s.records, id)
		answer(fmt.Sprintf(`{"id": %q}`, id))
	default:
		answer(asJSON(slices.DeleteFunc(slices.Collect(maps.Values(s.records)), func(record cloudflareRecord) bool {
			return record.Name != query.Get("name") || !strings.Contains(record.Content, query.Get("content.contains"))
		})...))
	}
	return w.Result(), nil
}

// serveAliases runs a resolver with some CNAMEs. The name of a wildcard is *.DOMAIN.
func serveAliases(t *testing.T, aliases map[string]string) string {
	conn, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	server := dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer, name := new(dns.Msg).SetReply(question), question.Question[0].Name
		_, parent, _ := strings.Cut(name, ".")
		if target := aliases[name] + aliases["*."+parent]; target != "" {
			header := dns.RR_Header{Name: name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}
			answer.Answer = []dns.RR{&dns.CNAME{Hdr: header, Target: target}}
		}
		_ = w.WriteMsg(answer)
	})}
	go func() { _ = server.ActivateAndServe() }()
	return conn.LocalAddr().String()
}

func TestRecordsAtCloudflare(t *testing.T) {
	resolver := serveAliases(t, map[string]string{
		"_acme-challenge.customer.org.":     "step.customer.org.",
		"step.customer.org.":                "Customer.acme.example.com.",
		"*.wild.example.com.":               "front.example.com.",
		"_acme-challenge.away.example.com.": "elsewhere.net.",
		"_acme-challenge.loop.example.com.": "_acme-challenge.loop.example.com.",
	})

	for _, c := range []struct{ host, token, want string }{
		{"shop.eu.example.com", "\ufeffright\r\n", "_acme-challenge.shop.eu.example.com"},
		{"customer.org", "right", "customer.acme.example.com"},
		{"wild.example.com", "right", "_acme-challenge.wild.example.com"},
		{"away.example.com", "right", "CNAME of elsewhere.net., which is in the zones of no dns block"},
		{"loop.example.com", "right", "form a loop"},
		{"plain.customer.org", "right", "sees no zone"},
		{"example.com", "wrong", "Invalid access token"},
		{"example.com", "offline", "network is unreachable"},
		{"example.com", "TOKEN=right", "and nothing else"},
	} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(c.token), 0o600); err != nil {
			t.Fatal(err)
		}
		other := cloudflareRecord{ID: "other", Type: "TXT", Name: c.want, Content: `"of the wildcard"`}
		api := &standIn{records: map[string]cloudflareRecord{"other": other}}

		owner := controller{Feature: &Feature{}}
		owner.log = hclog.NewNullLogger()
		owner.Authority.DNS = []DNS{{Method: methodCloudflare, Zones: []string{"example.com", "customer.org"}, KeyFile: file}}
		solver := owner.newDNSSolver(owner.Authority.findDNS(c.host))
		solver.resolvers, solver.home.http = []string{resolver}, &http.Client{Transport: api}

		challenge := acme.Challenge{Identifier: acme.Identifier{Value: c.host}, KeyAuthorization: "key"}
		if err := solver.Present(t.Context(), challenge); err != nil {
			isTokenBlamed := strings.Contains(err.Error(), "needs the permissions")
			if !strings.Contains(err.Error(), c.want) || isTokenBlamed != (c.token == "wrong") {
				t.Errorf("%s: %v, want %s", c.host, err, c.want)
			}
			continue
		}

		if err := solver.Present(t.Context(), challenge); err != nil {
			t.Errorf("%s, with the record left over: %v", c.host, err)
		}

		want := cloudflareRecord{"1", "TXT", c.want, `"` + challenge.DNS01KeyAuthorization() + `"`}
		if got := api.records["1"]; got != want {
			t.Errorf("%s: the record is %v, want %v", c.host, got, want)
		}
		err := solver.CleanUp(t.Context(), challenge)
		if err != nil || len(api.records) != 1 || api.records["other"] != other {
			t.Errorf("%s: %v are left: %v", c.host, api.records, err)
		}
	}
}
