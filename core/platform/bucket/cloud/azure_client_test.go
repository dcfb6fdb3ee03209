package cloud

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob/azureblob"
)

// TestAzureCredentials: the client must use the same credentials as the client of azureblob that it replaces.
func TestAzureCredentials(t *testing.T) {
	var asked string // the credentials of a request, and its purpose
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kind, _, _ := strings.Cut(r.Header.Get("Authorization"), ":")
		asked = kind + " " + r.URL.RequestURI()
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	connection := "DefaultEndpointsProtocol=http;AccountName=other;AccountKey=c2VjcmV0;BlobEndpoint=" +
		server.URL + "/other"
	for name, test := range map[string]struct {
		env  map[string]string
		want string
	}{
		"key": {map[string]string{"AZURE_STORAGE_KEY": "c2VjcmV0"}, "SharedKey instar /instar/"},
		"key before SAS": {
			map[string]string{"AZURE_STORAGE_KEY": "c2VjcmV0", "AZURE_STORAGE_SAS_TOKEN": "sig=x"}, "SharedKey instar /instar/",
		},
		"SAS": {map[string]string{"AZURE_STORAGE_SAS_TOKEN": "sig=x"}, " /instar/"},
		"SAS before a connection": {
			map[string]string{"AZURE_STORAGE_SAS_TOKEN": "sig=x", "AZURE_STORAGE_CONNECTION_STRING": connection}, " /instar/",
		},
		"connection": {
			map[string]string{"AZURE_STORAGE_CONNECTION_STRING": connection}, "SharedKey other /other/",
		},
		"connection by another name": {
			map[string]string{"AZURE_STORAGEBLOB_CONNECTIONSTRING": connection}, "SharedKey other /other/",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, name := range []string{
				"AZURE_STORAGE_KEY", "AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_CONNECTION_STRING",
				"AZURE_STORAGEBLOB_CONNECTIONSTRING",
			} {
				t.Setenv(name, test.env[name])
			}
			t.Setenv("AZURE_STORAGE_ACCOUNT", "instar")
			ask := func(client *container.Client, err error) string {
				if err != nil {
					t.Fatal(err)
				}
				once := policy.WithRetryOptions(t.Context(), policy.RetryOptions{MaxRetries: -1})
				_, _ = client.GetProperties(once, nil) // the request is refused
				return asked
			}
			theirs := ask(azureblob.NewDefaultClient(azureblob.ServiceURL(server.URL+"/instar"), "backups"))
			ours := ask(azureClient(server.URL+"/instar/backups", "backups", azcore.ClientOptions{}))
			if ours != theirs || !strings.HasPrefix(ours, test.want) {
				t.Errorf("uses the credentials %q, and azureblob %q; want %q", ours, theirs, test.want)
			}
		})
	}
}
