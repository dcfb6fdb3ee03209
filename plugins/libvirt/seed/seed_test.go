package seed

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime/multipart"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestUserData(t *testing.T) {
	s, err := New(sdk.InstanceSpec{ID: "web-1"}, map[string]int{"http": 80},
		"\ufeff#cloud-config\r\nruncmd:\r\n- größe ${HOME} ${port.http}\r\n", nil)
	if err != nil {
		t.Fatal(err)
	}
	parts := multipart.NewReader(bytes.NewReader(s["user-data"]), "instar")
	for _, want := range []string{prepareHook, "#cloud-config\nruncmd:\n- größe ${HOME} 80\n", runHook} {
		part, err := parts.NextPart()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, part)); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestInvalidUserData(t *testing.T) {
	for _, text := range []string{
		"# cloud-config\na: b", "#cloud-config\na: [", "#cloud-config\n- a", "#!/bin/sh\n${port.other}",
	} {
		_, err := New(sdk.InstanceSpec{ID: "web-1"}, nil, text, nil)
		if !strings.HasPrefix(fmt.Sprint(err), "user_data: ") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
