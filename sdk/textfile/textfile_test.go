package textfile_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/instarhq/instar/sdk/textfile"
)

// windows encodes a text as Windows editors save "Unicode".
func windows(text string, order binary.AppendByteOrder) string {
	out := order.AppendUint16(nil, 0xFEFF)
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestDecode(t *testing.T) {
	const text = "host = \"żółw 🦀\"\r\nlast"
	for name, data := range map[string]string{
		"UTF-8": text, "with a mark": "\uFEFF" + text,
		"UTF-16 little-endian": windows(text, binary.LittleEndian), "UTF-16 big-endian": windows(text, binary.BigEndian),
	} {
		if got, err := textfile.Decode([]byte(data)); err != nil || string(got) != text {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	for data, want := range map[string]string{
		"a\nb\ncaf\xe9":   "line 3: the byte 0xE9 is not UTF-8 text, perhaps of a Windows code page: save the file as UTF-8",
		"\x7fELF\x00\xff": "it is not text", "\xff\xfea": "ends within a character",
		"\xff\xfe\x00\x00a\x00\x00\x00": "not valid UTF-16",
	} {
		if _, err := textfile.Decode([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", data, err, want)
		}
	}
}

// TestKeyPair reads a pair whose files begin with a byte-order mark.
func TestKeyPair(t *testing.T) {
	dir := t.TempDir()
	public, secret, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, secret)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(secret)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{
		"cert": {Type: "CERTIFICATE", Bytes: certificate}, "key": {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), append([]byte("\uFEFF"), pem.EncodeToMemory(block)...),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := textfile.KeyPair(filepath.Join(dir, "cert"), filepath.Join(dir, "key")); err != nil {
		t.Error(err)
	}
	if _, err := textfile.KeyPair(filepath.Join(dir, "cert"), filepath.Join(dir, "none")); err == nil ||
		!strings.Contains(err.Error(), "none") {
		t.Error(err)
	}
}

func TestLines(t *testing.T) {
	for text, want := range map[string]string{
		"a\nb\n": "a\nb\n", "a\r\nb\r\n": "a\nb\n", "a\rb\r": "a\nb\n", "": "", "progress\r50 %\n": "progress\r50 %\n",
	} {
		if got := string(textfile.Lines([]byte(text))); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for data, want := range map[string]string{"\uFEFFsecret": "", "secret\xe9": path + ", line 1: the byte 0xE9"} {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := textfile.Read(path)
		if want == "" && (err != nil || string(got) != "secret") ||
			want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%q: %q, %v", data, got, err)
		}
	}
}
