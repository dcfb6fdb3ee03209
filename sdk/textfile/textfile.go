// Package textfile reads text files in the encodings that editors use: UTF-8 with or without a byte-order mark, and
// UTF-16. instar and its drivers use it for all files that people write.
package textfile

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// Error means that data is not text in a supported encoding.
type Error struct {
	Line   int // from 1; 0: the whole file
	Detail string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Detail
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Detail)
}

var (
	markUTF8  = []byte("\uFEFF")
	markUTF16 = map[string]binary.ByteOrder{"\xFF\xFE": binary.LittleEndian, "\xFE\xFF": binary.BigEndian}
)

// Decode converts text to UTF-8 without a byte-order mark. It does not change line ends. The error is an *Error.
func Decode(data []byte) ([]byte, error) {
	if len(data) >= 2 {
		if order, marked := markUTF16[string(data[:2])]; marked {
			return decodeUTF16(data[2:], order)
		}
	}
	data = bytes.TrimPrefix(data, markUTF8)
	at := invalid(data)
	switch {
	case at < 0:
		return data, nil
	case bytes.IndexByte(data, 0) >= 0:
		return nil, &Error{Detail: "it is not text"}
	}
	return nil, &Error{
		Line: 1 + bytes.Count(data[:at], []byte("\n")),
		Detail: fmt.Sprintf("the byte 0x%02X is not UTF-8 text, perhaps of a Windows code page: save the file as UTF-8",
			data[at]),
	}
}

func decodeUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, &Error{Detail: "the UTF-16 text ends within a character: save the file as UTF-8"}
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	out := make([]byte, 0, len(units))
	for _, r := range utf16.Decode(units) {
		if r == utf8.RuneError || r == 0 { // half a pair, or UTF-32
			return nil, &Error{Detail: "the text is not valid UTF-16: save the file as UTF-8"}
		}
		out = utf8.AppendRune(out, r)
	}
	return out, nil
}

// invalid returns the offset of the first invalid byte, or -1.
func invalid(data []byte) int {
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && size <= 1 {
			return i
		}
		i += size
	}
	return -1
}

// Lines converts the line ends of Windows and of old Macs to those of Unix. A single carriage return stays if the text
// has other line ends.
func Lines(text []byte) []byte {
	text = bytes.ReplaceAll(text, []byte("\r\r\n"), []byte("\n")) // converted twice
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	if bytes.IndexByte(text, '\n') < 0 {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text
}

// Read reads a file and decodes it. An error about its content names the file.
func Read(path string) ([]byte, error) {
	data, err := ReadBytes(path, MaxBytes)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, Problem(path, err)
	}
	return text, nil
}

// MaxBytes is the size of the largest file that Read accepts.
const MaxBytes = 64 << 20

// ReadBytes reads a file or a pipe without decoding it. It refuses more than limit bytes, so that a wrong file cannot
// fill the memory.
func ReadBytes(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // only read
	tooLarge := fmt.Errorf("%s is larger than the limit of %g MiB: check that it is the right file",
		path, float64(limit)/(1<<20))
	if info, err := file.Stat(); err == nil && info.Size() > limit {
		return nil, tooLarge
	}
	data, err := io.ReadAll(io.LimitReader(file, limit+1))
	if int64(len(data)) > limit {
		return nil, tooLarge
	}
	return data, err
}

// KeyPair reads a certificate and its key, both PEM.
func KeyPair(certificate, key string) (tls.Certificate, error) {
	own, err := Read(certificate)
	if err != nil {
		return tls.Certificate{}, err
	}
	secret, err := Read(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(own, secret)
}

// Problem adds the file's name to an error of Decode.
func Problem(path string, err error) error {
	var problem *Error
	if errors.As(err, &problem) && problem.Line > 0 {
		return fmt.Errorf("%s, %w", path, err)
	}
	return fmt.Errorf("%s: %w", path, err)
}
