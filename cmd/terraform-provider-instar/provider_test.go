package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/types"
)

func TestTokenFromAFile(t *testing.T) {
	got := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header.Get("Authorization")
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\xff\xfea\x00b\x00\r\x00\n\x00"), 0o600); err != nil { // from PowerShell
		t.Fatal(err)
	}
	t.Setenv("INSTAR_TOKEN_FILE", file)
	address := types.StringValue(server.URL)
	if _, err := (&providerModel{Address: address, Token: types.StringValue("")}).connect(); err == nil {
		t.Error("an empty token has given way to that of the environment")
	}
	for want, token := range map[string]types.String{
		"Bearer ab": types.StringNull(), "Bearer own": types.StringValue("own\n"),
	} {
		api, err := (&providerModel{Address: address, Token: token}).connect()
		if err == nil {
			_, err = api.Service(t.Context(), "web", 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		if header := <-got; header != want {
			t.Errorf("token %q: the header is %q, want %q", token, header, want)
		}
	}
}
