package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/plugins/compute/docker/derive"
	"github.com/instarhq/instar/sdk"
)

// deriveRequest has the parts of instard's input that Derive needs. docs/operation/derived-images.md describes it.
type deriveRequest struct {
	Node      string          `json:"node"`
	Directory string          `json:"directory"`
	Config    json.RawMessage `json:"config"`
	Parent    struct {
		Digest string `json:"digest"`
	} `json:"parent"`
	Packages []derive.Package  `json:"packages"`
	Env      map[string]string `json:"env"`
}

// Derive is the command `instar-compute-docker derive`. It upgrades packages in an image that the engine has, and
// returns the id of the result. log gets the output of the package manager.
func Derive(ctx context.Context, input io.Reader, log io.Writer) (string, error) {
	var request deriveRequest
	if err := json.NewDecoder(input).Decode(&request); err != nil {
		return "", fmt.Errorf("read the request from standard input: %w", err)
	}
	var cfg targetConfig
	if err := sdk.Decode(targetSchema, request.Config, &cfg); err != nil {
		return "", err
	}
	link, err := cfg.check()
	if err != nil {
		return "", err
	}

	api, err := link.dial()
	if err != nil {
		return "", err
	}
	defer func() { _ = api.Close() }() // closes idle connections; never fails
	parent, err := findParent(ctx, api, request.Parent.Digest)
	if err != nil {
		return "", err
	}

	builder := derive.Builder{
		API: api, Network: request.Env["DOCKER_NETWORK"], Env: request.Env, Log: log,
		Container: "instar.derive." + sumOf([]byte(request.Node + "\x00" + request.Directory))[:12],
	}
	return builder.Upgrade(ctx, parent, request.Packages)
}

// findParent returns the engine's id of a pinned image. Only its hold tells the digest of one from another node.
func findParent(ctx context.Context, api *client.Client, digest string) (string, error) {
	list, err := api.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return "", fmt.Errorf("look for image %s: %w", digest, err)
	}

	isHold := func(tag string) bool {
		return strings.HasPrefix(tag, holdPrefix) && strings.HasSuffix(tag, ":"+hexOf(digest))
	}
	for _, img := range list.Items {
		if hasDigest(img, digest) || slices.ContainsFunc(img.RepoTags, isHold) {
			return img.ID, nil
		}
	}
	return "", sdk.NotFound("the engine has no image %s", digest)
}
