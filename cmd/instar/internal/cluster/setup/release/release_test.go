package release

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

func TestOnlyTheSignedPackageIsAccepted(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newSigner := func() *openpgp.Entity {
		signer, err := openpgp.NewEntity("test", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
		must(err)
		return signer
	}
	sign := func(signer *openpgp.Entity, text string) string {
		var signature strings.Builder
		must(openpgp.ArmoredDetachSign(&signature, signer, strings.NewReader(text), nil))
		return signature.String()
	}

	own := newSigner()
	var armored strings.Builder
	encoder, err := armor.Encode(&armored, openpgp.PublicKeyType, nil)
	must(err)
	must(own.Serialize(encoder))
	must(encoder.Close())
	key := []byte("\ufeff" + strings.ReplaceAll(armored.String(), "\n", "\r\n"))

	const name = "instar_1.2.0_linux_arm64.rpm"
	sums := fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte("content")), name)
	older := strings.Replace(sums, "1.2.0", "1.1.0", 1)
	for _, c := range []struct{ sums, signature, body, want string }{
		{sums, sign(own, sums), "content", "content <nil>"},
		{sums, sign(own, sums), "conte", "is damaged"},
		{sums, sign(own, sums), "", "not found"},
		{sums, "", "content", "is not signed"},
		{sums, "<html>", "content", "is not valid"},
		{sums, sign(newSigner(), sums), "content", "is not valid"},
		{sums, sign(own, older), "content", "is not valid"},
		{older, sign(own, older), "content", "has no package " + name},
		{"", "", "", "does not have instar 1.2.0"},
	} {
		files := fstest.MapFS{}
		for file, data := range map[string]string{checksumsFile: c.sums, checksumsFile + ".asc": c.signature, name: c.body} {
			if data != "" {
				files["sub/releases/1.2.0/"+file] = &fstest.MapFile{Data: []byte(data)}
			}
		}
		server := httptest.NewServer(http.FileServerFS(files))
		t.Cleanup(server.Close)

		var fetched bytes.Buffer
		r, err := Open(t.Context(), strings.Replace(server.URL, "//", "//user:hidden@", 1)+"/sub/", "1.2.0", key)
		if err == nil {
			err = r.Fetch(t.Context(), "arm64", "rpm", &fetched)
		}
		if got := fmt.Sprint(&fetched, err); !strings.Contains(got, c.want) || strings.Contains(got, "hidden") {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
