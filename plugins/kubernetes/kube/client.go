// Package kube connects both drivers to a namespace of a Kubernetes cluster.
package kube

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/zclconf/go-cty/cty"
	validate "k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/validation"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // for kubeconfigs with this auth-provider
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/instarhq/instar/sdk"
)

// The API group of instar, and the labels of all objects that the drivers create.
const (
	Group        = "instarhq.github.io"
	LabelCluster = "instar.cluster"
	LabelTarget  = "instar.target"
)

// Guide says how to prepare a cluster.
const Guide = "Run `kubectl apply -f examples/kubernetes/setup.yaml` once. It creates the kind Instance, a " +
	"namespace, and an account " +
	"with the rights that the drivers need. instard must reach the addresses of Pods."

// Schema has the attributes that the targets of both drivers share.
var Schema = sdk.Schema{
	{Name: "kubeconfig", Type: cty.String, Doc: "Path of the kubeconfig file. Default: ~/.kube/config."},
	{Name: "context", Type: cty.String, Doc: "Context of the kubeconfig. Required if the file has more than one."},
	{
		Name: "namespace", Type: cty.String, Default: cty.StringVal("instar"),
		Doc: "Namespace of all objects of this target. It must exist.",
	},
}

// Config is what Schema describes.
type Config struct {
	Kubeconfig string `json:"kubeconfig"`
	Context    string `json:"context"`
	Namespace  string `json:"namespace"`
}

// Client calls an API server. It follows changes of the kubeconfig, because tokens and certificates expire.
type Client struct {
	Namespace string
	Server    string

	mu      sync.Mutex
	config  Config // with a path and a context
	content []byte // of the kubeconfig, when it was last read
	rest    *rest.RESTClient
	ignored error // why rest is not from that content
}

// NewClient reads the kubeconfig. It does not call the server.
func NewClient(config Config) (*Client, error) {
	if len(validation.IsDNS1123Label(config.Namespace)) > 0 {
		return nil, sdk.InvalidConfig("namespace", "%q is not a valid namespace (example: shop-staging)", config.Namespace)
	}
	config.Kubeconfig = cmp.Or(config.Kubeconfig, clientcmd.RecommendedHomeFile)
	c := &Client{Namespace: config.Namespace, config: config}
	c.content, _ = os.ReadFile(config.Kubeconfig) // load reports the error
	var err error
	c.rest, c.Server, err = c.config.load()
	if err != nil {
		return nil, err
	}
	return c, nil
}

// current returns a client for the latest valid kubeconfig. It never changes the server: in another cluster, all
// instances would be missing.
func (c *Client) current() *rest.RESTClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	content, err := os.ReadFile(c.config.Kubeconfig)
	if err != nil || bytes.Equal(content, c.content) {
		return c.rest
	}
	client, server, err := c.config.load()
	if err == nil && server != c.Server {
		err = fmt.Errorf("it names the server %s; restart instard to use that one", server)
	}
	c.content, c.ignored = content, err
	if err == nil {
		c.rest = client
	}
	return c.rest
}

// explainIgnored adds to an error why the latest kubeconfig is not used.
func (c *Client) explainIgnored(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ignored == nil {
		return err
	}
	return fmt.Errorf("%w (the changed kubeconfig is not used: %w)", err, c.ignored)
}

// load reads the kubeconfig. It sets the context if the file has only one, so that further ones can be added later.
func (c *Config) load() (client *rest.RESTClient, server string, err error) {
	rules := &clientcmd.ClientConfigLoadingRules{ExplicitPath: c.Kubeconfig}
	file, err := rules.Load()
	if err != nil {
		return nil, "", sdk.InvalidConfig("kubeconfig", "%w", err)
	}
	// The current context is not used, because `kubectl config use-context` would move the target to another cluster.
	contexts := slices.Sorted(maps.Keys(file.Contexts))
	if c.Context == "" && len(contexts) == 1 {
		c.Context = contexts[0]
	}
	if !slices.Contains(contexts, c.Context) {
		return nil, "", sdk.InvalidConfig("context", "set it to one of the contexts of %s: %q", c.Kubeconfig, contexts)
	}
	// With the rules, the provider oidc stores refreshed tokens in the file.
	config, err := clientcmd.NewNonInteractiveClientConfig(*file, c.Context, &clientcmd.ConfigOverrides{},
		rules).ClientConfig()
	if err != nil {
		return nil, "", sdk.InvalidConfig("kubeconfig", "%s: %w", c.Kubeconfig, err)
	}
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.UserAgent = "instar"
	config.QPS = -1 // the server limits its clients; the default of 5 calls a second would stall a rollout
	client, err = rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, "", sdk.InvalidConfig("kubeconfig", "%s: %w", c.Kubeconfig, err)
	}
	return client, config.Host, nil
}

// Hash returns a short digest that can be part of a name.
func Hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// LabelValue returns the text if it is a valid value of a label, and otherwise its digest.
func LabelValue(text string) string {
	if len(validate.IsLabelValue(text)) > 0 {
		return Hash(text)
	}
	return text
}

// IsName reports whether most kinds of objects accept a name.
func IsName(name string) bool { return len(validation.IsDNS1123Subdomain(name)) == 0 }
