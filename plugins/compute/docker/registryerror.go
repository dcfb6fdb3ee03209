package docker

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
	"github.com/instarhq/instar/sdk/kit/setting"
)

var loginHint = setting.InTarget("registry_config", "/PATH/OF/config.json")

// explainRegistry adds a code to an error of a registry. Only a clear refusal is permanent. All other errors between an
// engine and a registry can be retried. The constructors of the sdk keep only one cause, so fmt.Errorf joins two.
func (t *target) explainRegistry(ref reference.Named, err error) error {
	if ctxEnded(err) {
		return err
	}
	switch registryStatus(ref, err) {
	case http.StatusForbidden:
		// Registries also answer so for a name that they do not know. After NotFound, instard asks for the image on
		// another node, where it may have been built.
		return sdk.NotFound("%w", fmt.Errorf(
			"%w to %s: the image does not exist, or registry_config of the target has no valid credentials for %s: %w; "+
				"for credentials, %s",
			errDenied, reference.FamiliarString(ref), reference.Domain(ref), err, loginHint))
	case http.StatusNotFound:
		return sdk.NotFound("%w", err)
	case http.StatusNotAcceptable:
		return sdk.InvalidConfig("artifact.source", "%w", fmt.Errorf(
			"%s %w: publish it for this platform, too, or run the service on other nodes: %w",
			reference.FamiliarString(ref), errPlatform, err))
	case http.StatusTooManyRequests:
		return sdk.Unavailable(retryAfter, "%w; %s", err, registry.LimitAdvice(reference.Domain(ref), loginHint))
	case http.StatusServiceUnavailable:
		if noWayOutRE.MatchString(err.Error()) {
			return sdk.Unavailable(retryAfter, "%w; the engine does not read the node's outbound block, "+
				"so set a proxy, a mirror or a CA in the engine's own configuration", err)
		}
		return sdk.Unavailable(retryAfter, "%w", err)
	}
	return err
}

// noWayOutRE matches the errors of an engine that lacks the proxy or the CA of its network.
var noWayOutRE = regexp.MustCompile(`dial tcp|unknown authority|while waiting for connection|Proxy Authentication`)

// errDenied means that a registry has answered with 401 or 403.
var errDenied = errors.New("the registry denies access")

// errPlatform means that an image for several platforms does not support this node's.
var errPlatform = errors.New("has no image for the platform of this node")

// statusRE finds the status of a registry's answer in an engine's message, such as "unexpected HTTP status: 503 Service
// Unavailable" and "error parsing HTTP 404 response body". It cannot match an image's name, which has no spaces.
var statusRE = regexp.MustCompile(`(?i)(?:http|status|code|:) ([45][0-9]{2})(?:\s|$)`)

// Some engines always return the same status, and an error within a stream has none. Then only the text of the message
// shows what the registry has answered.
var (
	refusals = []string{
		"unauthorized", "denied", "access denied", "authentication required", "no basic auth credentials",
		"insufficient_scope", "access to the resource is denied",
	}
	limits   = []string{"toomanyrequests", "too many requests", "pull rate limit"}
	absences = []string{"not found", "manifest unknown", "name unknown", "no such image"}
	// Messages of the engines. The platform is missing, because wordsOf removes words with a slash.
	otherPlatforms = []string{
		"no matching manifest for in the manifest list", "no match for platform in manifest",
		"no image found in manifest list for architecture", "no image found in image index for architecture",
	}
)

// registryStatus returns the kind of a registry's answer: StatusForbidden, StatusNotFound, StatusNotAcceptable for an
// image without this platform, StatusTooManyRequests, StatusServiceUnavailable for another temporary error, or 0 if the
// error is not about the registry. It uses the status in the message, then the class of the engine's error, then the
// text.
func registryStatus(ref reference.Named, err error) int {
	if m := statusRE.FindStringSubmatch(err.Error()); m != nil {
		switch status, _ := strconv.Atoi(m[1]); { // statusRE matches three digits
		case status == http.StatusUnauthorized, status == http.StatusForbidden:
			return http.StatusForbidden
		case status == http.StatusNotFound, status == http.StatusTooManyRequests:
			return status
		case status >= http.StatusInternalServerError:
			return http.StatusServiceUnavailable
		}
	}
	said := wordsOf(err.Error(), reference.FamiliarName(ref))
	said = strings.ReplaceAll(said, " permission denied ", " ") // about a file of the engine, not the registry
	switch {
	case hasPhrase(said, otherPlatforms):
		return http.StatusNotAcceptable
	case cerrdefs.IsResourceExhausted(err), hasPhrase(said, limits):
		return http.StatusTooManyRequests
	case cerrdefs.IsUnavailable(err):
		return http.StatusServiceUnavailable
	case cerrdefs.IsUnauthorized(err), cerrdefs.IsPermissionDenied(err), hasPhrase(said, refusals):
		return http.StatusForbidden
	case sdk.CodeOf(err) == sdk.CodeNotFound, hasPhrase(said, absences):
		return http.StatusNotFound
	case sdk.CodeOf(err) == sdk.CodeInternal:
		return http.StatusServiceUnavailable // the registry is unreachable
	}
	return 0
}

// wordsOf returns the words of a message in lower case, without punctuation and with spaces around each. It removes
// paths, addresses and the image's name, because an image may be named "denied".
func wordsOf(message, image string) string {
	var words strings.Builder
	words.WriteByte(' ')
	for word := range strings.FieldsSeq(strings.ToLower(message)) {
		word = strings.Trim(word, "\"'`,:;()[]")
		name, _, _ := strings.Cut(word, "@")
		name, _, _ = strings.Cut(name, ":")
		if strings.Contains(word, "/") || name == image {
			continue
		}
		words.WriteString(word + " ")
	}
	return words.String()
}

func hasPhrase(said string, phrases []string) bool {
	for _, phrase := range phrases {
		if strings.Contains(said, " "+phrase+" ") {
			return true
		}
	}
	return false
}
