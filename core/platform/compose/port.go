package compose

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// port is a TCP port on which a service listens. Compose needs no declaration of it, but names and routes do.
type port struct {
	number int
	name   string
	isHTTP bool
	isUsed bool // by clients outside of the container
}

// image is what the import knows about a popular image.
type image struct {
	names   string // the last parts of repositories
	ports   []int
	isStore bool
}

var images = []image{
	{"postgres postgresql postgis pgvector pgvecto-rs timescaledb timescaledb-ha pgautoupgrade", []int{5432}, true},
	{"mysql mysql-server mariadb percona percona-server", []int{3306}, true},
	{"redis redis-stack redis-stack-server redismod valkey keydb dragonfly", []int{6379}, true},
	{"mongo mongodb mongodb-community-server", []int{27017}, true},
	{"memcached", []int{11211}, true},
	{"rabbitmq", []int{5672, 15672}, true},
	{"nats", []int{4222}, true},
	{"eclipse-mosquitto", []int{1883}, true}, //nolint:misspell // its name
	{"elasticsearch opensearch", []int{9200, 9300}, true},
	{"clickhouse clickhouse-server", []int{8123, 9000}, true},
	{"meilisearch", []int{7700}, true},
	{"typesense", []int{8108}, true},
	{"qdrant", []int{6333, 6334}, true},
	{"influxdb", []int{8086}, true},
	{"couchdb", []int{5984}, true},
	{"cassandra scylla", []int{9042}, true},
	{"neo4j", []int{7687, 7474}, true},
	{"zookeeper cp-zookeeper", []int{2181}, true},
	{"minio", []int{9000}, true},
	{"azure-sql-edge", []int{1433}, true},
	{"nginx httpd caddy whoami", []int{80}, false},
	{"prometheus", []int{9090}, false},
	{"grafana gotenberg", []int{3000}, false},
	{"mailhog mailpit", []int{1025, 8025}, false},
}

var (
	httpPorts   = []int{80, 3000, 8000, 8080}
	schemePorts = map[string]string{
		"http": "80", "ws": "80", "https": "443", "postgres": "5432", "postgresql": "5432", "mysql": "3306",
		"redis": "6379", "mongodb": "27017", "amqp": "5672",
	}
	// addressRE matches a word with what may make it an address: a scheme, a user, a port.
	addressRE = regexp.MustCompile(`(?:(\w+)://(?:[^\s/]*@)?)?([\w.-]+)(?::(\d+)\b)?`)
	hostKeyRE = regexp.MustCompile(`(?i)(HOST(NAME|S)?|SERVER|ADDR(ESS)?|NODES|SEEDS)$`)
	exposeRE  = regexp.MustCompile(`(?im)^\s*EXPOSE\s+(.*)`)
)

// maxRange is the largest range of ports that the import declares one by one.
const maxRange = 16

func (c *converter) knownImage(s *service) image {
	if s.isOneShot {
		return image{}
	}
	name, _, _ := strings.Cut(c.plain(s.Image), "@")
	name, tag, _ := strings.Cut(path.Base(name), ":")
	if strings.Contains(tag, "fpm") {
		return image{ports: []int{9000}}
	}
	return first(images, func(i image) bool { return slices.Contains(strings.Fields(i.names), name) })
}

func (s *service) port(number int) *port {
	return first(s.ports, func(p *port) bool { return p.number == number })
}

// portName returns the name of a port, or nothing if it is the only one.
func (s *service) portName(number int) string {
	if len(s.ports)+len(s.imagePorts) == 1 {
		return ""
	}
	return s.port(number).name
}

// portNumber returns 0 for a text that is not a port.
func portNumber(text string) int {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return int(n)
}

// addPort adds evidence for a port.
func (s *service) addPort(p port) {
	have := s.port(p.number)
	switch {
	case p.number == 0 || s.isOneShot || s.isDetached():
	case have == nil:
		s.ports = append(s.ports, &p)
	default:
		have.isHTTP, have.isUsed = have.isHTTP || p.isHTTP, have.isUsed || p.isUsed
	}
}

func (c *converter) findPorts() {
	for _, s := range c.services {
		for _, p := range s.Ports {
			if s.canRoute(p) {
				isHTTP := p.AppProtocol == "http" || p.AppProtocol == "" && slices.Contains(httpPorts, portNumber(p.Published))
				s.addPort(port{number: int(p.Target), isUsed: true, isHTTP: isHTTP})
			}
		}
	}
	for _, s := range c.services {
		c.findCalls(s)
	}
	for _, s := range c.services {
		c.findOwnPorts(s)
		c.addImagePorts(s)
		c.findTraefikPorts(s)
		c.findCoolifyPorts(s)
		s.namePorts()
		s.imagePorts = slices.DeleteFunc(s.imagePorts, func(n int) bool { return s.port(n) != nil })
	}
}

// namePorts also puts first the port on which the program most probably listens.
func (s *service) namePorts() {
	names := namespace{}
	for _, p := range s.ports {
		isOther := slices.ContainsFunc(s.Ports, func(o types.ServicePortConfig) bool {
			return int(o.Target) == p.number && (o.Published == "443" || o.AppProtocol != "" && o.AppProtocol != "http")
		})
		p.isHTTP = p.isHTTP || slices.Contains(httpPorts, p.number) && !isOther
		switch {
		case !p.isHTTP:
			p.name = names.take("tcp", strconv.Itoa(p.number))
		case names["http"]:
			p.name = names.take("http", strconv.Itoa(p.number))
		default:
			p.name = names.take("http")
		}
	}
	rank := func(p *port) int { return slices.Index([]bool{p.isUsed && p.isHTTP, p.isUsed, true}, true) }
	slices.SortStableFunc(s.ports, func(a, b *port) int { return rank(a) - rank(b) })
}

func (c *converter) findOwnPorts(s *service) {
	for _, text := range s.Expose {
		from, to, _ := strings.Cut(strings.TrimSuffix(text, "/tcp"), "-")
		low, high := portNumber(from), portNumber(cmp.Or(to, from))
		if low == 0 || high < low || high-low >= maxRange {
			c.note(s.key("expose", text), "it works only between containers of one node")
			continue
		}
		for n := low; n <= high; n++ {
			s.addPort(port{number: n})
		}
	}
	commands := c.plain(strings.Join(slices.Concat(s.healthTest(), s.Command), " "))
	for _, m := range addressRE.FindAllStringSubmatch(commands, -1) {
		if slices.Contains([]string{"localhost", "127.0.0.1", "0.0.0.0"}, m[2]) {
			s.addPort(port{number: portNumber(cmp.Or(m[3], schemePorts[m[1]])), isHTTP: m[1] == "http"})
		}
	}
	s.addPort(port{number: portNumber(c.plain(s.env["PORT"]))})
	known := c.knownImage(s)
	if known.isStore || len(s.ports) == 0 {
		for _, n := range known.ports { // with its own command, the container may be a client
			s.addPort(port{number: n, isUsed: known.isStore && len(s.Command)+len(s.Entrypoint) == 0})
		}
	}
	if s.Build != nil && len(s.ports) == 0 {
		dockerfile := c.disk.readSmall(c.disk.joinPath(c.disk.joinPath(c.dir, s.Build.Context), s.Build.Dockerfile))
		for _, m := range exposeRE.FindAllStringSubmatch(dockerfile, -1) {
			for text := range strings.FieldsSeq(m[1]) {
				s.addPort(port{number: portNumber(strings.TrimSuffix(text, "/tcp"))})
			}
		}
	}
}

// findCalls looks for the addresses of services in the texts of a caller.
func (c *converter) findCalls(caller *service) {
	called := map[string]*service{}
	for _, s := range c.services {
		for _, name := range c.hostNames(caller, s) {
			called[name] = s
		}
	}
	// isHost means that a name counts without scheme and port; then number may be its port.
	search := func(text string, isHost bool, number string) {
		for _, m := range addressRE.FindAllStringSubmatch(strings.ToLower(c.plain(text)), -1) {
			s := called[m[2]]
			switch {
			case s == nil || !isHost && m[1]+m[3] == "":
			case m[1] == "udp":
				caller.mentions = append(caller.mentions, m[2])
			default:
				caller.mentions = append(caller.mentions, m[2])
				n := cmp.Or(m[3], number)
				s.addPort(port{number: portNumber(cmp.Or(n, schemePorts[m[1]])), isHTTP: m[1] == "http", isUsed: n != ""})
			}
		}
	}
	for name, value := range inOrder(caller.env) {
		stem := hostKeyRE.ReplaceAllString(name, "")
		number := cmp.Or(caller.env[stem+"PORT"], caller.env[stem+"port"], caller.env[name+"_PORT"])
		search(value, stem != name, c.plain(number))
	}
	for _, s := range append([]*service{caller}, caller.tasks...) {
		search(strings.Join(slices.Concat(s.Entrypoint, s.Command, s.healthTest()), " "), true, "")
	}
	for _, text := range c.fileTexts(caller) {
		search(text, false, "")
	}
}
