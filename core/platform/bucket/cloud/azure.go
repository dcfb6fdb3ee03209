package cloud

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob"
	"gocloud.dev/blob/azureblob"
)

// openAzure opens a container of Azure's blob storage. It sends no request yet. The client is not that of
// azureblob, because it needs a timeout for silent servers.
func openAzure(ctx context.Context, address *url.URL, patience time.Duration) (*blob.Bucket, error) {
	query := address.Query()
	prefix := query.Get("prefix")
	query.Del("prefix")
	plain := *address
	plain.RawQuery = query.Encode()

	location, err := containerURL(&plain)
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	impatient(transport, patience)
	options := azcore.ClientOptions{Transport: &http.Client{Transport: bodyGuard{transport}}}
	client, err := azureClient(location, plain.Host, options)
	if err != nil {
		return nil, err
	}
	bucket, err := azureblob.OpenBucket(ctx, client, nil)
	if err != nil {
		return nil, err
	}
	if prefix != "" {
		bucket = blob.PrefixedBucket(bucket, prefix)
	}
	return bucket, nil
}

// azureClient uses the first credentials in the environment, in the order of azureblob.
func azureClient(address, name string, options azcore.ClientOptions) (*container.Client, error) {
	account, key := os.Getenv("AZURE_STORAGE_ACCOUNT"), os.Getenv("AZURE_STORAGE_KEY")
	connection := cmp.Or(os.Getenv("AZURE_STORAGE_CONNECTION_STRING"), os.Getenv("AZURE_STORAGEBLOB_CONNECTIONSTRING"))
	clientOptions := &container.ClientOptions{ClientOptions: options}
	switch {
	case account != "" && key != "":
		credential, err := container.NewSharedKeyCredential(account, key)
		if err != nil {
			return nil, err
		}
		return container.NewClientWithSharedKeyCredential(address, credential, clientOptions)
	case os.Getenv("AZURE_STORAGE_SAS_TOKEN") != "": // the address has it
		return container.NewClientWithNoCredential(address, clientOptions)
	case connection != "":
		return container.NewClientFromConnectionString(connection, name, clientOptions)
	}
	credential, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
		ClientOptions: options,
	})
	if err != nil {
		return nil, err
	}
	return container.NewClient(address, credential, clientOptions)
}

// refusalError is an error response of Azure. Its text has a time and the request's id, so only the code is shown.
type refusalError struct{ *azcore.ResponseError }

func (r refusalError) ErrorCode() string {
	return cmp.Or(r.ResponseError.ErrorCode, http.StatusText(r.StatusCode))
}

func (r refusalError) ErrorMessage() string { return "" }
