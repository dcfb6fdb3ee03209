package cloud

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"gocloud.dev/blob/azureblob"
)

// containerURL returns the URL of the container that an address azblob://NAME and the environment name.
//
// azureblob has a function for this. But it accepts only Microsoft's own domains, and the addresses that released
// versions have stored may name a gateway or another emulator.
func containerURL(address *url.URL) (string, error) {
	options := azureblob.NewDefaultServiceURLOptions()
	ofEnvironment, _ := accountURL(options) // nil if the environment names no account

	for name, values := range address.Query() {
		if len(values) > 1 {
			return "", fmt.Errorf("the option %q is given more than once", name)
		}
		if err := setAzureOption(options, name, values[0]); err != nil {
			return "", err
		}
	}
	account, err := accountURL(options)
	if err != nil {
		return "", err
	}

	// The token is part of each request's URL, so an address that names another server would reveal it.
	if options.SASToken != "" && !isSameServer(account, ofEnvironment) {
		return "", errors.New("with AZURE_STORAGE_SAS_TOKEN, only the environment may name the account and its server")
	}
	account.RawQuery = options.SASToken
	return account.JoinPath(address.Host).String(), nil
}

func setAzureOption(options *azureblob.ServiceURLOptions, name, value string) (err error) {
	switch name {
	case "storage_account":
		options.AccountName = value
	case "protocol":
		options.Protocol = value
	case "domain":
		options.StorageDomain = value
	case "cdn":
		options.IsCDN, err = strconv.ParseBool(value)
	case "localemu":
		options.IsLocalEmulator, err = strconv.ParseBool(value)
	default:
		return fmt.Errorf("there is no option %q", name)
	}
	if err != nil {
		return fmt.Errorf("the option %q must be true or false", name)
	}
	return nil
}

// accountURL returns the URL of a storage account, without credentials.
func accountURL(options *azureblob.ServiceURLOptions) (*url.URL, error) {
	if options.AccountName == "" {
		return nil, errors.New("the storage account is not known: set AZURE_STORAGE_ACCOUNT in instard's environment")
	}
	protocol := cmp.Or(options.Protocol, "https")
	if protocol != "https" && protocol != "http" {
		return nil, fmt.Errorf("the protocol %q is neither https nor http", protocol)
	}

	domain := cmp.Or(options.StorageDomain, "blob.core.windows.net")
	isLocal := strings.HasPrefix(domain, "127.0.0.1") || strings.HasPrefix(domain, "localhost")
	switch {
	case isLocal || options.IsLocalEmulator:
		return url.Parse(protocol + "://" + domain + "/" + options.AccountName)
	case options.IsCDN:
		return url.Parse(protocol + "://" + domain)
	}
	return url.Parse(protocol + "://" + options.AccountName + "." + domain)
}

func isSameServer(a, b *url.URL) bool {
	return b != nil && a.Scheme == b.Scheme && strings.EqualFold(a.Host, b.Host)
}
