package report

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/textfile"
)

// A page ends with its data as JSON, and a comment with the signature of both.
const (
	dataBegin = "<script type=\"application/json\" id=\"report\">\n"
	dataEnd   = "\n</script>\n"
	sealBegin = "<!--\n"
	sealEnd   = "-->\n"
	sealTitle = "instar report 1"
)

// File is a signed report, as an HTML page or as JSON.
type File struct {
	Data json.RawMessage // a Report
	Seal string          // a signed note with the digests of page and data
	page []byte          // the page without the signature; nil if the file was JSON
}

// sealed is the JSON format of a signed report.
type sealed struct {
	Report json.RawMessage `json:"report"`
	Seal   string          `json:"seal"`
}

// MarshalJSON returns the report without the page.
func (f *File) MarshalJSON() ([]byte, error) { return json.Marshal(sealed{f.Data, f.Seal}) }

// HTML returns the page with its signature.
func (f *File) HTML() []byte {
	return slices.Concat(f.page, []byte(sealBegin+f.Seal+sealEnd))
}

// encode writes a report as JSON with one line per record, so that scripts can process them.
func encode(r *Report) ([]byte, error) {
	head := *r
	head.Records = nil
	data, err := json.Marshal(&head)
	if err != nil {
		return nil, fmt.Errorf("encode report: %w", err)
	}
	const last = `"records":null}`
	out := bytes.NewBuffer(bytes.TrimSuffix(data, []byte(last)))
	out.WriteString("\"records\":[")
	for i := range r.Records {
		record, err := json.Marshal(&r.Records[i])
		if err != nil {
			return nil, fmt.Errorf("encode report: %w", err)
		}
		if i > 0 {
			out.WriteByte(',')
		}
		out.WriteByte('\n')
		out.Write(record)
	}
	out.WriteString("\n]}")
	return out.Bytes(), nil
}

// Seal creates the page of a report and signs it.
func Seal(r *Report, signers ...note.Signer) (*File, error) {
	data, err := encode(r)
	if err != nil {
		return nil, err
	}
	page, err := printPage(r, data)
	if err != nil {
		return nil, err
	}
	f := &File{Data: data, page: page}
	text, err := f.statement()
	if err != nil {
		return nil, err
	}
	signed, err := note.Sign(&note.Note{Text: text}, signers...)
	if err != nil {
		return nil, fmt.Errorf("sign report: %w", err)
	}
	f.Seal = string(signed)
	return f, nil
}

// statement returns the text that is signed: the digests of the page and of the data.
func (f *File) statement() (string, error) {
	var data bytes.Buffer
	if err := json.Compact(&data, f.Data); err != nil {
		return "", core.Errorf(core.CodeCorrupt, "the report's data is not valid JSON: %w", err)
	}
	return sealTitle + "\npage " + digest(f.page) + "\ndata " + digest(data.Bytes()) + "\n", nil
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Open reads a report in either format. It does not verify it.
func Open(file []byte) (*File, error) {
	no := func(why string) (*File, error) {
		return nil, core.Errorf(core.CodeInvalid, "this is not an instar report: %s", why).
			WithHint("`instar report create` makes one")
	}
	text, _ := textfile.Decode(file) // nil if it is not text
	text = bytes.TrimLeft(text, " \t\r\n")
	if len(text) > 0 && text[0] == '{' {
		var s sealed
		if err := json.Unmarshal(text, &s); err != nil {
			return no(err.Error())
		}
		if len(s.Report) == 0 || s.Seal == "" {
			return no("it lacks the members report and seal")
		}
		var data bytes.Buffer
		json.HTMLEscape(&data, s.Report) // as it was signed, also after a program such as jq has written it again
		return &File{Data: data.Bytes(), Seal: s.Seal}, nil
	}
	at := bytes.LastIndex(file, []byte(sealBegin+sealTitle))
	if at < 0 {
		if bytes.Contains(textfile.Lines(text), []byte(sealBegin+sealTitle)) {
			return nil, core.Errorf(core.CodeCorrupt,
				"the line ends or the encoding of the file were changed, so its signature is of another text").
				WithHint("get the file again in a way that leaves it as it is, as in an archive")
		}
		return no("it has no signature at its end")
	}
	begin := bytes.LastIndex(file[:at], []byte(dataBegin))
	end := bytes.LastIndex(file[:at], []byte(dataEnd))
	if begin < 0 || end < begin {
		return no("it has no data in it")
	}
	seal, ended := bytes.CutSuffix(file[at+len(sealBegin):], []byte(sealEnd))
	if !ended {
		return nil, core.Errorf(core.CodeCorrupt,
			"the report does not end with its signature: something was added to it, or is missing")
	}
	return &File{Data: file[begin+len(dataBegin) : end], Seal: string(seal), page: file[:at]}, nil
}

// Checkpoint returns the signed tree head of the log, which an auditor can use for later reports.
func (f *File) Checkpoint() (string, error) {
	var r struct {
		Checkpoint string `json:"checkpoint"`
	}
	if err := json.Unmarshal(f.Data, &r); err != nil {
		return "", core.Errorf(core.CodeCorrupt, "the report's data cannot be read: %w", err)
	}
	return r.Checkpoint, nil
}
