// Package credential reads the credentials of registries from the config.json of Docker's client. It has the
// credentials themselves, or the names of credential helpers.
//
// The file's format: https://docs.docker.com/reference/cli/docker/#docker-cli-configuration-file-configjson-properties
// The helpers' protocol: https://github.com/docker/docker-credential-helpers#development
package credential
