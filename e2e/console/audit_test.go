package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/instarhq/instar/core/audit"
)

func (c *cluster) keyFile() string { return filepath.Join(c.Nodes[0].DataDir(), "signer.pub") }

func (s *stage) testAuditSearch(t *testing.T) {
	p := s.openView(t, "audit")
	p.see("policy.apply")
	p.seeNo("agent:n1")
	p.fill("reason", "GRÖßE 배포")
	p.click("Search")
	p.seeNo("policy.apply")
	p.do(chromedp.Reload())
	p.see(userText)
	p.await(`document.querySelectorAll('tbody tr').length === 1`)

	p.visit("audit?principal=agent:n1&object=instance_status")
	p.see("agent.report")
	p.visit("audit?until=2001-01-01T00:00")
	p.see("No record matches")
}

func (s *stage) testFormerValues(t *testing.T) {
	s.instar(t, "token", "create", "leaver", "-role", "viewer")
	s.instar(t, "token", "revoke", "leaver")
	place := t.TempDir()
	for _, keep := range []string{"1400", "2"} {
		s.instar(t, "snapshot", "schedule", "set", "cut", "-every", "24h", "-to", place, "-keep", keep)
	}
	s.instar(t, "snapshot", "schedule", "delete", "cut")

	p := s.openView(t, "audit")
	p.see("token leaver is deleted", "1400 → 2")
	p.eval(`[...document.querySelectorAll('tr')].find((row) => row.textContent.includes('1400 →'))
		.querySelector('a').click()`)
	p.see("Before and after", "cut changes", "1400")
}

func (s *stage) testProof(t *testing.T) {
	p := s.openView(t, "audit")
	file := p.download("Download checkpoint", "checkpoint-*.txt")
	saved, err := os.ReadFile(file)
	check(t, err)
	key, err := os.ReadFile(s.keyFile())
	check(t, err)
	note := string(saved)
	s.instar(t, "checkpoint", "create", "later") // the log grows

	p.visit("audit/5")
	check(t, os.WriteFile(file, []byte("\ufeff"+strings.NewReplacer("\n", "\r\n", "—", "ΓÇö").Replace(note)), 0o600))
	p.do(chromedp.SetUploadFiles(chromedp.CSS("[type=file]"), []string{file}))
	p.await(`document.querySelector('textarea').value`)
	p.fill("keys", string(key))
	p.click("Verify")
	p.see("Verified in this browser", "has signed the checkpoint")
	s.instar(t, "audit", "prove", p.download("Download proof", "proof-5.json"), "-key", s.keyFile())

	name, _, _ := strings.Cut(string(key), "+")
	_, otherKey, err := audit.NewKey(name)
	check(t, err)
	lines := strings.Split(note, "\n")
	size, root := "\n"+lines[1]+"\n", lines[2]
	for _, c := range []struct{ checkpoint, keys, want string }{
		{strings.Replace(note, root, strings.Repeat("A", 43)+"=", 1), "", "does not match your checkpoint"},
		{strings.Replace(note, size, "\n4\n", 1), "", "before this record"},
		{strings.Replace(note, size, "\n999999\n", 1), "", "fewer than your checkpoint"},
		{note, otherKey, "no valid signature"},
		{note, "ssh-ed25519 AAAA", "not a public key"},
		{"hello", "", "not a checkpoint"},
	} {
		p.fill("checkpoint", c.checkpoint)
		p.fill("keys", c.keys)
		p.click("Verify")
		p.see("Not verified", c.want)
	}

	// Trees of many shapes. proveRecord throws if it disagrees with the node.
	//nolint:lll // the lines are data
	p.eval(`(async () => {
		const [{ get }, bytes, { proveRecord }] = await Promise.all(['lib/api', 'lib/bytes', 'model/proof'].map((name) => import('/console/' + name + '.js')));
		for (let size = 1; size <= 17; size++) {
			const { origin, root } = await get('audit/head', { size });
			const { raw } = await get('audit/records/' + size);
			await proveRecord(size, bytes.fromBase64(raw), [origin, size, btoa(bytes.toByteString(bytes.fromHex(root)))].join('\n'), '');
		}
	})()`)
}

// A node that shows a changed record cannot prove it with the proof of the real one.
func (s *stage) testForgedRecord(t *testing.T) {
	seq := s.records(t, "service.apply")[0].Seq
	proof, err := s.api.Prove(t.Context(), seq)
	check(t, err)
	address := s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.URL.Path != fmt.Sprint("/v1/audit/records/", seq) {
			node.ServeHTTP(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string][]byte{
			"raw": bytes.Replace(proof.Record, []byte("local:"), []byte("other:"), 1),
		})
	})
	p := s.open(t, fmt.Sprint(address, "#/audit/", seq))
	p.see("Who other:")
	p.fill("checkpoint", proof.Checkpoint)
	p.click("Verify")
	p.see("Not verified", "does not match your checkpoint")
}

func (s *stage) testTimeMachine(t *testing.T) {
	s.apply(t, service{Name: "blog", Version: "spring", Count: 1})
	before, err := s.api.Status(t.Context())
	check(t, err)
	s.apply(t, service{Name: "blog", Version: "summer", Count: 2})

	p := s.openView(t, "time")
	p.see("blog r2 – 2 / 2")
	p.fill("time", "2001-01-01T00:00")
	p.click("Jump")
	p.see("There were no services", "added service blog")
	p.fill("at", strconv.FormatUint(before.Seq, 10))
	p.do(chromedp.Reload())
	p.see("blog r1 – 1 / 1", "changed service blog", "spring", "summer")
	p.checkAccessibility()

	p.click("Go back to here…")
	p.see("blog r2 → r1 2 → 1 instance")
	p.confirm("Go back", "summer is too slow")
	p.click("Now")
	p.see("No differences", "blog r1 – 1 / 1")
}
