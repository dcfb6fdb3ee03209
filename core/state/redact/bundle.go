// Package redact writes diagnostics as a gzipped tar that can be attached to a public bug report. Two measures keep
// secrets out. Attributes that may hold secrets are masked (Spec, Values). And each text is searched for the known
// secrets, and for everything that looks like a token or a key, before it is written (Redactor).
package redact

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"time"
)

// Bundle writes one archive. Create it with New and finish it with Close.
type Bundle struct {
	folder   string
	now      time.Time
	redactor *Redactor
	zip      *gzip.Writer
	tar      *tar.Writer
	failed   []string // files that could not be written completely, each with the reason
	err      error    // the first error of the archive
}

// New starts an archive whose files are in one folder.
func New(w io.Writer, folder string, now time.Time, redactor *Redactor) *Bundle {
	zip := gzip.NewWriter(w)
	return &Bundle{folder: folder, now: now, redactor: redactor, zip: zip, tar: tar.NewWriter(zip)}
}

// Text adds a text file. If write fails, the reason is added to errors.txt and the archive continues, because
// diagnostics are needed most when something does not work.
func (b *Bundle) Text(name string, write func(io.Writer) error) {
	b.add(name, write, b.redactor.Bytes)
}

// Binary adds a file unchanged. Use it only for data that cannot contain secrets.
func (b *Bundle) Binary(name string, write func(io.Writer) error) {
	b.add(name, write, func(data []byte) []byte { return data })
}

// JSON adds a value as an indented JSON file.
func (b *Bundle) JSON(name string, value func() (any, error)) {
	b.Text(name, func(w io.Writer) error {
		v, err := value()
		if err != nil {
			return err
		}
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		encoder.SetEscapeHTML(false)
		return encoder.Encode(v)
	})
}

func (b *Bundle) add(name string, write func(io.Writer) error, clean func([]byte) []byte) {
	if b.err != nil {
		return
	}
	var content bytes.Buffer
	if err := catchPanic(func() error { return write(&content) }); err != nil {
		b.failed = append(b.failed, name+": "+err.Error())
	}
	b.writeFile(name, clean(content.Bytes()))
}

// catchPanic returns a panic as an error, because the state that is written may be broken.
func catchPanic(do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return do()
}

func (b *Bundle) writeFile(name string, data []byte) {
	header := &tar.Header{
		Name: path.Join(b.folder, name), Mode: 0o600, Size: int64(len(data)), ModTime: b.now, Typeflag: tar.TypeReg,
	}
	b.err = b.tar.WriteHeader(header)
	if b.err == nil {
		_, b.err = b.tar.Write(data)
	}
}

// Close adds errors.txt, if there were errors, and finishes the archive.
func (b *Bundle) Close() error {
	if b.err == nil && len(b.failed) > 0 {
		var text bytes.Buffer
		for _, line := range b.failed {
			fmt.Fprintln(&text, line)
		}
		b.writeFile("errors.txt", b.redactor.Bytes(text.Bytes()))
	}
	return errors.Join(b.err, b.tar.Close(), b.zip.Close())
}
