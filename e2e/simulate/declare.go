package simulate

import (
	"fmt"
	"slices"
	"strings"
)

// The services. Each belongs to the team with which its name begins, and has a route at its own port.
const (
	db     = "shop-db"     // has a volume, and runs once
	web    = "shop-web"    // calls db
	api    = "shop-api"    // exists only together with web, as the environment shop
	blog   = "blog-web"    // has a shared volume
	worker = "blog-worker" // uses that, too
	thief  = "blog-thief"  // wants something of the shop, and has no customers
)

var (
	services = []string{db, web, api, blog, worker}
	// volumeOwner has the services with data.
	volumeOwner = map[string]string{db: db, blog: blog, worker: blog}
)

func teamOf(name string) string {
	team, _, _ := strings.Cut(name, "-")
	return team
}

func portOf(service string) int { return 8001 + slices.Index(services, service) }

// declaration is a version of a service. The names of its edits are in the name of its file, "shop-db.7.crash.hcl", so
// that a line says what it does.
type declaration struct {
	service, version string
	edits            []string
}

func (d declaration) fileName() string {
	return strings.Join(slices.Concat([]string{d.service, d.version}, d.edits, []string{"hcl"}), ".")
}

func (d declaration) has(edit string) bool { return slices.Contains(d.edits, edit) }

func (d declaration) isBad() bool { return d.has("crash") || d.has("sick") }

// declarationsOf returns the declarations that a step names.
func declarationsOf(s Step) (all []declaration) {
	for _, word := range s.Words {
		if parts := strings.Split(word, "."); len(parts) > 2 && parts[len(parts)-1] == "hcl" {
			all = append(all, declaration{parts[0], parts[1], parts[2 : len(parts)-1]})
		}
	}
	return all
}

// edits has what each edit adds to the blocks of a declaration.
var edits = map[string]struct{ service, env, volume, route, rollout, beside string }{
	"crash": {env: `, MODE = "crash"`},
	"sick":  {env: `, MODE = "sick"`},
	"late":  {env: `, MODE = "late"`},
	"two":   {}, // instances
	"local": {}, // the route listens on 127.0.0.1

	"rolling":  {rollout: `strategy = "rolling"`},
	"recreate": {rollout: `strategy = "recreate"`},
	"canary":   {rollout: "strategy = \"canary\"\nstep {\nweight = 50\npause = \"2s\"\n}"},
	"approval": {rollout: "approval {}"},

	"calls": {env: ", CALLS = service.shop-db.address", service: `depends_on = ["shop-db"]`},
	"names": {env: `, CALLS = "db:5432"`, service: `names = { db = "shop-db" }`},
	"task":  {service: "task \"migrate\" {\nwhen = \"before_start\"\ncommand = [\"./witness\", \"call\"]\n}"},

	"restart": {volume: `snapshot_by = "restart"`},
	"copies":  {volume: "copies = 2\ncopy_every = \"1s\""},
	"auto":    {volume: "copies = 2\ncopy_every = \"1s\"\nfailover = \"auto\""},

	"manual":    {volume: "copies = 2\ncopy_every = \"3s\"\nmax_loss = \"15s\""},
	"automatic": {volume: "copies = 2\ncopy_every = \"3s\"\nmax_loss = \"15s\"\nfailover = \"auto\""},
	"heavy":     {env: fmt.Sprintf(`, BALLAST = "%d"`, ballast)},
	"wider":     {}, // by a second volume
	"narrow":    {service: `start_without = ["volume:shop-db/more"]`},
	"patient":   {}, // with its rollout

	"together":  {beside: `environment "shop" { services = ["shop-web", "shop-api"] }`},
	"forbidden": {}, // by the policy

	// What the team blog must not get.
	"their-secret": {},
	"their-route":  {route: `path = "/call"`},
	"their-volume": {volume: `from = "shop-db"`},
}

const policy = `policy "deadline" {
  level   = "deny"
  require = "service.rollout.progress_deadline < duration('1h')"
}
`

// text returns the HCL. $DIR is the directory of the history. isReleased omits what level 7 lacks.
func (d declaration) text(isReleased bool) string {
	var service, env, volume, route, rollout, beside string
	for _, name := range d.edits {
		e := edits[name]
		service, env, volume = service+"\n"+e.service, env+e.env, volume+"\n"+e.volume
		route, rollout, beside = route+e.route, rollout+"\n"+e.rollout, beside+e.beside
	}
	either := func(edit, with, without string) string {
		if d.has(edit) {
			return with
		}
		return without
	}
	port := ""
	switch d.service {
	case db:
		env, rollout = env+`, ONCE = "yes"`, rollout+"\nhold = \"5s\""
		if !isReleased {
			port = "called_at = 5432"
		}
	case blog:
		volume += "\nshared = true"
	case worker:
		volume += "\nfrom = \"blog-web\""
	}
	if volumeOwner[d.service] != "" || d.has("their-volume") {
		service += "\nvolume \"data\" {\npath = \"data\"" + volume + "\n}"
	}
	if d.has("wider") {
		service += "\nvolume \"more\" {\npath = \"more\"" + volume + "\n}"
	}
	return fmt.Sprintf(`service %[1]q {
		count = %s
		artifact { source = "$DIR/witness" }
		compute "process" { command = ["./witness", "127.0.0.1:${port.http}"] }
		env = { VERSION = %q, SECRET = secret.%s-key, NOTES = "$DIR/notes"%s }
		port "http" { %s }
		health "http" {
			path = "/health"
			interval = "200ms"
			healthy_for = "200ms"
		}
		route %[1]q {
			listen = "%[7]s:%d"
			drain = "1s"
			%s
		}
		rollout {
			bake = "0s"
			progress_deadline = %q
			%s
		}
		%s
	}
	%s
	`, d.service, either("two", "2", "1"), d.version, either("their-secret", "shop", teamOf(d.service)), env, port,
		either("local", "127.0.0.1", ""), portOf(either("their-route", web, d.service)), route,
		either("forbidden", "2h", either("patient", "40s", "5s")), rollout, service, beside)
}
