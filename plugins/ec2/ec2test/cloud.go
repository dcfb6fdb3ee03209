// Package ec2test is a stand-in for EC2, and for the parts of S3, STS and CloudWatch in use. It follows the
// API reference and the developer guide of EC2: throttling, pages, eventual consistency, zonal client tokens, spot
// notices and error codes. It does not check signatures.
//
// A machine is a directory and a loopback address of this host. It really runs its user data.
package ec2test

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// Behavior says how the cloud answers. The zero value is a cloud without faults.
type Behavior struct {
	Down         bool          // closes every connection
	Delay        time.Duration // before each request is handled
	VisibleAfter time.Duration // until then a new machine is unknown to all calls
	StaleEvery   int           // every nth DescribeInstances has no machines
	ThrottleEach int           // every nth call of each action is throttled
	PageSize     int           // the most items on a page; 0: as requested
	IgnoreTokens bool          // like some compatible clouds
	Token        string        // replaces the client token of every machine
	LoseLaunches int           // so many launches succeed, but the caller gets an internal error
	ConsoleBytes int           // 0: 64 KiB
	Xen          bool          // machines have no live console
	NoAgent      bool          // machines do not send their memory to CloudWatch
	Denied       []string      // actions that IAM refuses
	Full         []string      // zones, instance types or "spot" without capacity
}

// Cloud is an HTTP handler for one region of an account.
type Cloud struct {
	dir    string
	guests sync.WaitGroup

	mu        sync.Mutex
	behavior  Behavior
	calls     map[string]int
	machines  []*Machine
	images    []Image
	templates []Template
	objects   map[string][]byte
}

// New returns a cloud whose machines are below dir. It has AMI, Subnets, Volume and Bucket.
func New(dir string) *Cloud {
	c := &Cloud{dir: dir, calls: map[string]int{}, objects: map[string][]byte{}}
	c.AddImage(AMI, "al2023-ami-2023.1-x86_64")
	return c
}

// Close ends the processes of all machines.
func (c *Cloud) Close() {
	c.mu.Lock()
	c.behavior.Down = true
	for _, m := range c.machines {
		m.shutDown()
	}
	c.mu.Unlock()
	c.guests.Wait()
}

// Behave replaces the behavior.
func (c *Cloud) Behave(b Behavior) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.behavior = b
}

// Calls returns how often an action of EC2 was called.
func (c *Cloud) Calls(action string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls[action]
}

// failure is an error response.
type failure struct {
	XMLName xml.Name `xml:"Response"`
	Code    string   `xml:"Errors>Error>Code"`
	Message string   `xml:"Errors>Error>Message"`
}

func fail(code, format string, args ...any) *failure {
	return &failure{Code: code, Message: fmt.Sprintf(format, args...)}
}

func (f *failure) status() int {
	switch f.Code {
	case "RequestLimitExceeded":
		return http.StatusServiceUnavailable
	case "InternalError", "InsufficientInstanceCapacity":
		return http.StatusInternalServerError
	case "UnauthorizedOperation":
		return http.StatusForbidden
	}
	return http.StatusBadRequest
}

// response has the members of all successful responses.
type response struct {
	Instances    []*Machine     `xml:"instancesSet>item"`
	Reservations []response     `xml:"reservationSet>item"`
	Images       []Image        `xml:"imagesSet>item"`
	Templates    []Template     `xml:"launchTemplateVersionSet>item"`
	Subnets      []subnet       `xml:"subnetSet>item"`
	Types        []instanceType `xml:"instanceTypeSet>item"`
	Volumes      []volume       `xml:"volumeSet>item"`
	Notices      []notice       `xml:"spotInstanceRequestSet>item"`
	Account      string         `xml:"GetCallerIdentityResult>Account,omitempty"`
	Output       string         `xml:"output,omitempty"`
	NextToken    string         `xml:"nextToken,omitempty"`
}

// ServeHTTP answers requests for all its services.
func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	c.mu.Lock()
	delay := c.behavior.Delay
	c.mu.Unlock()
	if err != nil || retry.Pause(r.Context(), delay) != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.behavior.Down:
		panic(http.ErrAbortHandler)
	case strings.HasSuffix(r.URL.Path, "/operation/GetMetricData"):
		serveMetrics(w, r, !c.behavior.NoAgent)
	case r.URL.Path != "/":
		c.serveObject(w, r)
	default:
		var out response
		if f := c.act(query{r.PostForm}, &out); f != nil {
			w.WriteHeader(f.status())
			_ = xml.NewEncoder(w).Encode(f) // fails only if the client has disconnected
			return
		}
		_ = xml.NewEncoder(w).EncodeElement(out, xml.StartElement{
			Name: xml.Name{Local: r.PostForm.Get("Action") + "Response"},
		})
	}
}

func (c *Cloud) act(q query, out *response) *failure {
	name := q.Get("Action")
	action := map[string]func(query, *response) *failure{
		"RunInstances": c.runInstances, "DescribeInstances": c.describeInstances, "TerminateInstances": c.terminateInstances,
		"GetConsoleOutput": c.getConsoleOutput, "DescribeSpotInstanceRequests": c.describeNotices,
		"DescribeImages":                 c.describeImages,
		"DescribeLaunchTemplateVersions": c.describeTemplates, "DescribeSubnets": c.describeSubnets,
		"DescribeInstanceTypes": c.describeTypes,
		"DescribeVolumes":       c.describeVolumes, "AttachVolume": c.attachVolume,
		"GetCallerIdentity": getCallerIdentity,
	}[name]
	c.calls[name]++
	switch {
	case action == nil:
		return fail("InvalidAction", "The action %s is not valid for this web service.", name)
	case c.isNth(name, c.behavior.ThrottleEach):
		return fail("RequestLimitExceeded", "Request limit exceeded.")
	case slices.Contains(c.behavior.Denied, name):
		return fail("UnauthorizedOperation",
			"You are not authorized to perform this operation. Encoded authorization failure message: x%d", c.calls[name])
	}
	return action(q, out)
}

func getCallerIdentity(_ query, out *response) *failure {
	out.Account = "123456789012"
	return nil
}

func (c *Cloud) isNth(action string, n int) bool { return n > 0 && c.calls[action]%n == 0 }

// query has the parameters of a request.
type query struct{ url.Values }

// list returns the values of a numbered parameter, such as "SubnetId.%d".
func (q query) list(format string) (values []string) {
	for n := 1; q.Has(fmt.Sprintf(format, n)); n++ {
		values = append(values, q.Get(fmt.Sprintf(format, n)))
	}
	return values
}

func (q query) filters() map[string][]string {
	filters := map[string][]string{}
	for n, name := range q.list("Filter.%d.Name") {
		filters[name] = q.list("Filter." + strconv.Itoa(n+1) + ".Value.%d")
	}
	return filters
}

// page returns the matching items of one page. Like EC2 it filters after paging, so a page can be empty and have a next
// one.
func page[T any](c *Cloud, q query, out *response, all []T, matches func(T) bool) []T {
	from, _ := strconv.Atoi(q.Get("NextToken")) // absent: 0
	requested, _ := strconv.Atoi(q.Get("MaxResults"))
	all = all[from:]
	for _, size := range []int{requested, c.behavior.PageSize} {
		if size > 0 && size < len(all) {
			all, out.NextToken = all[:size], strconv.Itoa(from+size)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(item T) bool { return !matches(item) })
}
