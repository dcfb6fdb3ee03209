package kube

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/instarhq/instar/sdk"
)

// callTimeout limits each call that is not a stream.
const callTimeout = 25 * time.Second

// Query has the parameters of a call.
type Query map[string]string

// Resource reads and writes the objects of one kind. Its errors have a code of the sdk, and wrap the server's error. It
// is used instead of the clientset of client-go, which links every API group.
type Resource[T any] struct {
	client *Client
	path   string
}

// Namespaced returns a resource in the client's namespace. api is a path such as /api/v1.
func Namespaced[T any](c *Client, api, plural string) Resource[T] {
	return At[T](c, api+"/namespaces/"+c.Namespace+"/"+plural)
}

// At returns the resource with a path.
func At[T any](c *Client, path string) Resource[T] { return Resource[T]{c, path} }

func (r Resource[T]) request(method, name string, query Query) *rest.Request {
	request := r.client.current().Verb(method).AbsPath(r.path, name).SetHeader("Content-Type",
		"application/json").MaxRetries(2)
	for key, value := range query {
		request.Param(key, value)
	}
	return request
}

func call[T any](ctx context.Context, c *Client, request *rest.Request) (*T, error) {
	result := request.Timeout(callTimeout).Do(ctx)
	data, err := result.Raw()
	if err != nil {
		return nil, c.explain(result.Error())
	}
	object := new(T)
	if err := json.Unmarshal(data, object); err != nil {
		return nil, c.explain(err)
	}
	return object, nil
}

// Get returns an object, or nil if it does not exist.
func (r Resource[T]) Get(ctx context.Context, name string) (*T, error) {
	object, err := call[T](ctx, r.client, r.request(http.MethodGet, name, nil))
	return object, ignoreMissing(err)
}

type page[T any] struct {
	Metadata metav1.ListMeta `json:"metadata"`
	Items    []*T            `json:"items"`
}

// List returns all objects that a query selects.
func (r Resource[T]) List(ctx context.Context, query Query) ([]*T, error) {
	var all []*T
	for next := ""; ; {
		p, err := call[page[T]](ctx, r.client,
			r.request(http.MethodGet, "", query).Param("limit", "500").Param("continue", next))
		if err != nil {
			return nil, err
		}
		all = append(all, p.Items...)
		next = p.Metadata.Continue
		if next == "" {
			return all, nil
		}
	}
}

// Version returns the current resource version. It is also a cheap check that the objects can be listed.
func (r Resource[T]) Version(ctx context.Context) (string, error) {
	p, err := call[page[struct{}]](ctx, r.client, r.request(http.MethodGet, "", Query{"limit": "1"}))
	if err != nil {
		return "", err
	}
	return p.Metadata.ResourceVersion, nil
}

// Create creates an object, and returns it as the server has stored it.
func (r Resource[T]) Create(ctx context.Context, object *T) (*T, error) {
	return r.write(ctx, r.request(http.MethodPost, "", nil), object)
}

// Check returns an object as the server would create it, and creates nothing.
func (r Resource[T]) Check(ctx context.Context, object *T) (*T, error) {
	data, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	return call[T](ctx, r.client, r.request(http.MethodPost, "", Query{"dryRun": metav1.DryRunAll}).Body(data))
}

// Update replaces an object, unless it has changed since it was read.
func (r Resource[T]) Update(ctx context.Context, name string, object *T) (*T, error) {
	return r.write(ctx, r.request(http.MethodPut, name, nil), object)
}

// write waits for the answer even if ctx ends. Otherwise the object could appear after a later call has deleted it.
func (r Resource[T]) write(ctx context.Context, request *rest.Request, object *T) (*T, error) {
	data, err := json.Marshal(object)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	return call[T](context.WithoutCancel(ctx), r.client, request.Body(data))
}

// Delete deletes an object if it exists.
func (r Resource[T]) Delete(ctx context.Context, name string, options metav1.DeleteOptions) error {
	data, err := json.Marshal(options)
	if err == nil {
		_, err = call[struct{}](ctx, r.client, r.request(http.MethodDelete, name, nil).Body(data))
	}
	return ignoreMissing(err)
}

// DeleteAll deletes the objects that a label selector selects.
func (r Resource[T]) DeleteAll(ctx context.Context, selector string) error {
	_, err := call[struct{}](ctx, r.client, r.request(http.MethodDelete, "", Query{"labelSelector": selector}))
	return err
}

// Stream opens an answer that may never end, such as a log.
func (r Resource[T]) Stream(ctx context.Context, name string, query Query) (io.ReadCloser, error) {
	body, err := r.request(http.MethodGet, name, query).Stream(ctx)
	if err != nil {
		return nil, r.client.explain(err)
	}
	return body, nil
}

// Watch reports the name of each selected object that changes after a version. It returns nil when the server ends the
// watch, which is normal.
func (r Resource[T]) Watch(ctx context.Context, selector, version string, changed func(name string)) error {
	body, err := r.Stream(ctx, "", Query{"watch": "true", "labelSelector": selector, "resourceVersion": version})
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // only read
	var event struct {
		Type   string
		Object struct{ Metadata struct{ Name string } }
	}
	for events := json.NewDecoder(body); events.Decode(&event) == nil && event.Type != "ERROR"; {
		changed(event.Object.Metadata.Name)
	}
	return nil
}

func ignoreMissing(err error) error {
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil
	}
	return err
}

// explain gives an error its code. Only the API server's own answer about an object proves that the object is missing:
// a proxy, or a server that is starting, answers 404, too.
func (c *Client) explain(err error) error {
	var status *apierrors.StatusError
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case !errors.As(err, &status):
		return sdk.Unavailable(0, "the API server %s is unreachable: %w", c.Server, c.explainIgnored(err))
	case apierrors.IsNotFound(err) && !apierrors.IsUnexpectedServerError(err) && status.ErrStatus.Details != nil &&
		status.ErrStatus.Details.Name != "":
		return sdk.NotFound("%w", err)
	case apierrors.IsAlreadyExists(err):
		return sdk.Conflict("%w in namespace %s", err, c.Namespace)
	case apierrors.IsUnauthorized(err):
		return sdk.Unavailable(0, "the API server %s refuses the credentials of the kubeconfig: %w",
			c.Server, c.explainIgnored(err))
	case apierrors.IsForbidden(err) && says(" in API group "):
		return sdk.Unavailable(0, "%w; examples/kubernetes/setup.yaml has the necessary rights", err)
	case says("exceeded quota"), says("status unknown for quota"):
		return sdk.Unavailable(2*time.Second, "%w", err)
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err), apierrors.IsForbidden(err),
		apierrors.IsRequestEntityTooLargeError(err):
		return sdk.InvalidConfig("", "%w", err)
	}
	return sdk.Unavailable(0, "the API server %s: %w", c.Server, err)
}
