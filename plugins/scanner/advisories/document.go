package advisories

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/instarhq/instar/plugins/scanner/attestation"
	"github.com/instarhq/instar/plugins/scanner/osvyaml"
)

// document reads one uncompressed file.
func (i *importing) document(name string, r io.Reader) error {
	raw := bufio.NewReaderSize(r, 64*1024)
	start, err := raw.Peek(24)
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s cannot be read: %w", name, err)
	}
	switch {
	case bytes.HasPrefix(start, []byte("SQLite format 3\x00")):
		return i.grypeDatabase(name, raw)
	case len(start) == 24 && bytes.Equal(start[16:20], []byte{0xED, 0xDA, 0x0C, 0xED}):
		// little-endian, as on all supported machines
		return i.trivyDatabase(name, raw)
	}
	// Programs on Windows may write a byte order mark and UTF-16.
	text := bufio.NewReaderSize(transform.NewReader(raw, unicode.BOMOverride(encoding.Nop.NewDecoder())), 64*1024)
	if start, _ := text.Peek(text.Size()); osvyaml.HasRecords(start) { // the next read repeats an error
		return i.yaml(name, text)
	}
	first, err := firstByte(text)
	switch {
	case errors.Is(err, io.EOF):
		return i.damaged(name, errors.New("it is empty"))
	case err != nil:
		return fmt.Errorf("%s cannot be read: %w", name, err)
	case first == '<':
		return i.cycloneDXML(name, text)
	case first != '{' && first != '[' && slices.Contains(yamlExtensions, strings.ToLower(path.Ext(name))):
		return nil // other YAML, such as a workflow of the repository
	}
	return i.json(name, text)
}

// yaml reads OSV records in YAML.
func (i *importing) yaml(name string, r io.Reader) error {
	records, damage := osvyaml.Convert(r)
	if err := i.values(name, records); err != nil || damage == nil {
		return err
	}
	return i.damaged(name, damage)
}

// firstByte returns the first byte that is not white space.
func firstByte(r *bufio.Reader) (byte, error) {
	for {
		b, err := r.ReadByte()
		if err != nil {
			return 0, err
		}
		if !strings.ContainsRune(" \t\r\n", rune(b)) {
			return b, r.UnreadByte()
		}
	}
}

// damaged counts an unreadable document. If it is the only document, it returns an error.
func (i *importing) damaged(name string, why error) error {
	if path.Ext(name) == ".xml" && i.archive {
		return nil // probably not a file of advisories
	}
	i.unreadable(name, "", "", why)
	return nil
}

// json reads a document with one value, an array, several values in sequence, or one value on each line. In the last
// case, a damaged line does not affect the others.
func (i *importing) json(name string, r *bufio.Reader) error {
	line, err := r.ReadBytes('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s cannot be read: %w", name, err)
	}
	if json.Valid(line) && line[0] == '{' {
		return i.lines(name, line, r)
	}
	decoder := json.NewDecoder(io.MultiReader(bytes.NewReader(line), r))
	if line[0] == '[' {
		if _, err := decoder.Token(); err != nil {
			return i.damaged(name, err)
		}
		for decoder.More() {
			var value json.RawMessage
			if err := decoder.Decode(&value); err != nil {
				return i.damaged(name, syntax(err))
			}
			if err := i.value(name, value); err != nil {
				return err
			}
		}
		if _, err := decoder.Token(); err != nil {
			return i.damaged(name, syntax(err))
		}
		return nil
	}
	for {
		var value json.RawMessage
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return i.damaged(name, syntax(err))
		}
		if err := i.value(name, value); err != nil {
			return err
		}
	}
}

func (i *importing) lines(name string, line []byte, r *bufio.Reader) error {
	for number := 1; ; number++ {
		line = bytes.TrimSpace(line)
		if len(line) > 0 {
			if !json.Valid(line) {
				if err := i.damaged(fmt.Sprintf("%s, line %d", name, number), errors.New("it is not valid JSON")); err != nil {
					return err
				}
			} else if err := i.value(name, line); err != nil {
				return err
			}
		}
		var err error
		line, err = r.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("%s cannot be read: %w", name, err)
		} else if err != nil && len(line) == 0 {
			return nil
		}
	}
}

// syntax describes an error of the JSON decoder.
func syntax(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("it is incomplete")
	}
	return fmt.Errorf("it is not valid JSON: %w", err)
}

// value reads one JSON value of any supported format.
func (i *importing) value(name string, value json.RawMessage) error {
	var keys map[string]json.RawMessage
	if !bytes.HasPrefix(value, []byte("{")) {
		return nil // a number or a text is not an advisory
	}
	if err := json.Unmarshal(value, &keys); err != nil {
		return i.damaged(name, syntax(err))
	}
	has := func(names ...string) bool {
		for _, name := range names {
			if _, ok := keys[name]; !ok {
				return false
			}
		}
		return true
	}
	switch {
	case has("id", "modified") || has("id", "affected") || has("id", "schema_version"):
		i.formats["osv"] = true
		return i.osv(value)
	case has("vulns"): // an answer of the API of osv.dev
		var records []json.RawMessage
		if err := json.Unmarshal(keys["vulns"], &records); err != nil {
			return i.damaged(name, err)
		}
		return i.values(name, records)
	case has("payloadType") || has("dsseEnvelope") || has("predicateType"):
		return i.values(name, attestation.Predicates(value))
	case has("catalogVersion", "vulnerabilities"):
		return i.exploited(name, value)
	case has("matches", "descriptor"):
		return i.grypeReport(name, value)
	case has("SchemaVersion", "ArtifactName"):
		return i.trivyReport(name, value)
	case has("@context", "statements") && strings.Contains(string(keys["@context"]), "openvex"):
		return i.openVEX(name, value)
	case has("bomFormat"):
		return i.cycloneDX(name, value)
	}
	return nil // if the file has nothing else, result reports an unsupported format
}

func (i *importing) values(name string, values []json.RawMessage) error {
	for _, value := range values {
		if err := i.value(name, value); err != nil {
			return err
		}
	}
	return nil
}
