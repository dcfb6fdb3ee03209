package build

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"
)

func TestOnlyACompleteImageOfOnePlatformIsExpanded(t *testing.T) {
	var zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	_, _ = io.WriteString(zipper, "one") // a buffer takes all
	_ = zipper.Close()
	encoder, _ := zstd.NewWriter(nil) // it has no options

	for _, c := range []struct{ beside, last, want string }{
		{"unknown", "c", "onetwoone3"},
		{"arm64", "c", ""},
		{"unknown", "missing", ""},
	} {
		var saved, sent bytes.Buffer
		w := tar.NewWriter(&saved)
		err := w.AddFS(fstest.MapFS{
			"a":          {Data: zipped.Bytes()},
			"b":          {Data: encoder.EncodeAll([]byte("two"), nil)},
			"c":          {Data: []byte("3")},
			"config":     {Data: []byte(`{"architecture": "amd64"}`)},
			"other":      {Data: []byte(`{"architecture": "` + c.beside + `"}`)},
			manifestFile: {Data: []byte(`[{"Config": "config", "Layers": ["a", "b", "a", "` + c.last + `"]}]`)},
		})
		if err != nil || w.Close() != nil {
			t.Fatal(err)
		}

		if err := expandArchive(sectionOf(saved.Bytes()), &sent); err != nil {
			t.Fatal(err)
		}
		if c.want == "" {
			if !bytes.Equal(saved.Bytes(), sent.Bytes()) {
				t.Errorf("%v: the archive has changed", c)
			}
			continue
		}

		files, err := indexArchive(sectionOf(sent.Bytes()))
		image, _ := files.onlyImage()
		var layers bytes.Buffer
		for _, layer := range image.Layers {
			_, _ = layers.ReadFrom(files[layer]) // the comparison tells
		}
		if layers.String() != c.want || err != nil {
			t.Errorf("the layers have %q: %v", layers.String(), err)
		}
	}
}
