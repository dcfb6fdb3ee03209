package traffic

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/zclconf/go-cty/cty"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/instarhq/instar/plugins/kubernetes/kube"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/routing"
)

const (
	maxSlice = 1000 // endpoints in an EndpointSlice
	// annotationKeys lists the annotations that the route has set, so that they can be removed.
	annotationKeys = "instar.annotations"
)

var routeSchema = sdk.Schema{
	{
		Name: "type", Type: cty.String, Default: cty.StringVal("ClusterIP"),
		Doc: "Type of the Service of a route without a gateway: ClusterIP, NodePort or LoadBalancer.",
	},
	{
		Name: "app_protocol", Type: cty.String,
		Doc: "Protocol of the instances, for gateways and meshes (example: kubernetes.io/h2c).",
	},
	{Name: "annotations", Type: cty.Map(cty.String), Doc: "Annotations of the Services and the HTTPRoute."},
}

type routeConfig struct {
	Type        corev1.ServiceType `json:"type"`
	AppProtocol *string            `json:"app_protocol"`
	Annotations map[string]string  `json:"annotations"`
}

// objects are the objects of a route.
type objects struct {
	services   []*corev1.Service
	slices     []*discoveryv1.EndpointSlice
	httpRoutes []*gatewayv1.HTTPRoute // at most one
}

// translation builds the desired objects.
type translation struct {
	objects
	routeConfig
	gateway string
	route   *sdk.Route
	pods    map[string]pod
	port    int32
	labels  map[string]string
}

// translate validates a route and returns its objects. A nil route has none.
func translate(route *sdk.Route, pods map[string]pod, gateway string, labels map[string]string) (objects, error) {
	if route == nil {
		return objects{}, nil
	}
	t := translation{route: route, pods: pods, gateway: gateway, labels: labels}
	if string(route.Config) == "null" { // as the record stores a missing configuration
		route.Config = nil
	}
	if err := cmp.Or(sdk.CheckRoute(*route), sdk.Decode(routeSchema, route.Config, &t.routeConfig),
		t.check()); err != nil {
		return objects{}, err
	}
	port, err := strconv.ParseUint(route.Listen[strings.LastIndex(route.Listen, ":")+1:], 10, 16)
	t.port = int32(port)
	if t.gateway != "" {
		t.addHTTPRoute()
		return t.objects, err
	}
	var serving []sdk.Endpoint
	for _, pool := range route.Pools {
		if pool.Weight > 0 {
			serving = append(serving, pool.Endpoints...)
		}
	}
	t.addService(route.ID, serving)
	return t.objects, err
}

func (t *translation) check() error {
	r := t.route
	switch {
	case len(validation.IsDNS1035Label(r.ID)) > 0:
		return sdk.InvalidConfig("id",
			"%.70q is not a valid name of a Service: it has at most 63 of a-z, 0-9 and -, and begins with a letter", r.ID)
	case r.TLS != nil:
		return sdk.InvalidConfig("tls",
			"the driver kubernetes does not terminate TLS; configure the certificate at the gateway")
	case r.Filters.IsGuarded():
		return sdk.Unsupported("the driver kubernetes has no guards")
	case r.Sticky != nil:
		return sdk.Unsupported("the driver kubernetes has no sticky routes")
	case t.Type != corev1.ServiceTypeClusterIP && t.Type != corev1.ServiceTypeNodePort &&
		t.Type != corev1.ServiceTypeLoadBalancer:
		return sdk.InvalidConfig("type", "%q is not a valid type: use ClusterIP, NodePort or LoadBalancer", t.Type)
	case t.gateway == "" && (r.Host != "" || r.Path != ""):
		return sdk.InvalidConfig("target",
			"a route with host or path needs a target with a gateway, because a Service does not read requests")
	case t.gateway != "" && (r.Protocol != sdk.ProtocolHTTP || t.Type != corev1.ServiceTypeClusterIP):
		return sdk.InvalidConfig("target", "a route of a target with a gateway must have the protocol http, and no type")
	}
	for _, pool := range r.Pools {
		for _, e := range pool.Endpoints {
			if address, err := netip.ParseAddrPort(e.Address); err != nil || !address.Addr().IsGlobalUnicast() {
				return sdk.InvalidConfig("pools",
					"instance %s has the address %s, and Kubernetes needs an IP address that other machines can reach",
					e.ID, e.Address)
			}
		}
	}
	return nil
}

func (t *translation) metadata(name string) metav1.ObjectMeta {
	m := metav1.ObjectMeta{Name: name, Labels: maps.Clone(t.labels), Annotations: maps.Clone(t.Annotations)}
	if len(m.Annotations) > 0 {
		m.Annotations[annotationKeys] = strings.Join(slices.Sorted(maps.Keys(t.Annotations)), ",")
	}
	return m
}

// addService adds a Service without a selector, and its slices. Their names do not depend on revisions, so a switch
// usually is one atomic update.
func (t *translation) addService(name string, endpoints []sdk.Endpoint) {
	portName := string(t.route.Protocol)
	t.services = append(t.services, &corev1.Service{ObjectMeta: t.metadata(name), Spec: corev1.ServiceSpec{
		Type: t.Type, Ports: []corev1.ServicePort{
			{
				Name: portName, Protocol: corev1.ProtocolTCP, AppProtocol: t.AppProtocol, Port: t.port,
				TargetPort: intstr.FromInt32(t.port),
			},
		},
	}})
	type group struct { // what the endpoints of a slice share
		family discoveryv1.AddressType
		port   int32
	}
	groups := map[group][]discoveryv1.Endpoint{}
	for _, e := range endpoints {
		address := netip.MustParseAddrPort(e.Address) // check has parsed it
		ip, g := address.Addr().Unmap(), group{discoveryv1.AddressTypeIPv4, int32(address.Port())}
		if ip.Is6() {
			g.family = discoveryv1.AddressTypeIPv6
		}
		groups[g] = append(groups[g], t.newEndpoint(e.ID, ip.String()))
	}
	labels := map[string]string{discoveryv1.LabelServiceName: name, discoveryv1.LabelManagedBy: kube.Group}
	maps.Copy(labels, t.labels)
	for g, all := range groups {
		for n, part := range slices.Collect(slices.Chunk(all, maxSlice)) {
			t.slices = append(t.slices, &discoveryv1.EndpointSlice{
				ObjectMeta: metav1.ObjectMeta{
					Name: strings.ToLower(fmt.Sprintf("%s.%s-%d-%d", name, g.family, g.port, n)), Labels: labels,
				},
				AddressType: g.family, Endpoints: part,
				Ports: []discoveryv1.EndpointPort{
					{Name: &portName, Protocol: new(corev1.ProtocolTCP), AppProtocol: t.AppProtocol, Port: &g.port},
				},
			})
		}
	}
}

// addHTTPRoute adds an HTTPRoute, and a Service for each revision. It sets all fields that have defaults, so that the
// stored object is equal.
func (t *translation) addHTTPRoute() {
	prefix := &gatewayv1.HTTPPathMatch{Type: new(gatewayv1.PathMatchPathPrefix), Value: new(cmp.Or(t.route.Path, "/"))}
	rules := []gatewayv1.HTTPRouteRule{{Matches: []gatewayv1.HTTPRouteMatch{{Path: prefix}}}}
	for _, pool := range t.route.Pools {
		if len(pool.Endpoints) == 0 {
			continue // the gateway would answer its share of the requests with errors
		}
		name := fmt.Sprintf("%.40s-%.6s-r%d", t.route.ID, kube.Hash(t.route.ID), pool.Revision)
		t.addService(name, pool.Endpoints)
		if pool.Weight > 0 {
			rules[0].BackendRefs = append(rules[0].BackendRefs, t.backend(name, pool.Weight))
		}
		if pool.Preview {
			header := gatewayv1.HTTPHeaderMatch{
				Type: new(gatewayv1.HeaderMatchExact), Name: sdk.PreviewHeader, Value: strconv.Itoa(pool.Revision),
			}
			rules = append(rules, gatewayv1.HTTPRouteRule{
				Matches: []gatewayv1.HTTPRouteMatch{{Path: prefix, Headers: []gatewayv1.HTTPHeaderMatch{header}}},
				Filters: []gatewayv1.HTTPRouteFilter{{
					Type:                  gatewayv1.HTTPRouteFilterRequestHeaderModifier,
					RequestHeaderModifier: &gatewayv1.HTTPHeaderFilter{Remove: []string{sdk.PreviewHeader}},
				}},
				BackendRefs: []gatewayv1.HTTPBackendRef{t.backend(name, 1)},
			})
		}
	}
	parent := gatewayv1.ParentReference{
		Group: new(gatewayv1.Group(gatewayv1.GroupName)), Kind: new(gatewayv1.Kind("Gateway")),
		Name: gatewayv1.ObjectName(t.gateway), Port: &t.port,
	}
	if namespace, name, ok := strings.Cut(t.gateway, "/"); ok {
		parent.Namespace, parent.Name = new(gatewayv1.Namespace(namespace)), gatewayv1.ObjectName(name)
	}
	route := &gatewayv1.HTTPRoute{
		TypeMeta:   metav1.TypeMeta{APIVersion: gatewayv1.GroupVersion.String(), Kind: "HTTPRoute"},
		ObjectMeta: t.metadata(t.route.ID),
	}
	route.Spec.ParentRefs, route.Spec.Rules = []gatewayv1.ParentReference{parent}, rules
	if t.route.Host != "" {
		route.Spec.Hostnames = []gatewayv1.Hostname{gatewayv1.Hostname(routing.MatchOf(*t.route).Host)}
	}
	t.httpRoutes = append(t.httpRoutes, route)
}

func (t *translation) backend(service string, weight int) gatewayv1.HTTPBackendRef {
	return gatewayv1.HTTPBackendRef{
		BackendRef: gatewayv1.BackendRef{Weight: new(int32(weight)), BackendObjectReference: gatewayv1.BackendObjectReference{
			Group: new(gatewayv1.Group("")), Kind: new(gatewayv1.Kind("Service")), Name: gatewayv1.ObjectName(service),
			Port: &t.port,
		}},
	}
}
