package postgres

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// deployExample starts the last example that teams have copied, in ../old, with its archive and some edits.
func (s *site) deployExample(edits string) {
	s.startStore()
	s.must(s.DeployBy(s.Context(), `mkdir ../old; cd ../old
		git -c 'safe.directory=*' -C '`+harness.Built.Repository+`' archive 9f2e7bad:examples/postgres | tar -x
		`+patroni.Hasten+` *.hcl; sed -i '/^ *archive *=/s/false/true/' common.hcl
		`+edits+`
		./new-key >~/secrets/key.pem
		instar secret set pg-key <~/secrets/key.pem
		instar secret set pg-password <~/secrets/password
		instar secret set pg-archive <~/secrets/archive.conf
		instar apply . -yes; ./start-archive pg`))
	s.Inputs["archive"] = "true"
}

func TestTakeoverAfterASwitch(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	s.deployExample("")
	s.archiveSegment()
	s.shell("cd ../old; ./recover pg pg-friday latest; ./switch pg-friday")
	s.startWriter()

	// A team that forgets its switch is warned.
	s.Ensembles["pg-friday"] = "postgres = 17"
	s.must(s.Declare())
	s.wantWords(s.shell("instar plan . || true"), "to the OLDER ensemble pg")

	s.shell(guide(t, "Deleting a database", "sh")[0])
	s.must(s.Write("db.hcl", guide(t, "PostgreSQL from the example", "hcl")[0]))
	steps := guide(t, "PostgreSQL from the example", "sh")[0]
	s.wantWords(s.shell(steps), "archive pg-friday_1 restores to its end")
	s.wantNoLoss("the takeover")

	s.must(s.Write("shop.hcl", guide(t, "A second database", "hcl")[0]))
	s.shell(`sh modules/postgres/new-key.sh | instar secret set shop-pg-key
		echo other | instar secret set shop-pg-password; echo '# none' | instar secret set shop-pg-archive
		instar apply . -yes; instar run shop-db -- psql app -c 'create table orders ()'`)
	s.wantNoLoss("the second database")
}

func TestTakeoverOfContainersWithAPI2(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Docker: true, Hasty: true})
	s.buildImage()
	s.deployExample("./to-containers localhost/patroni:1; sed -i 's/ETCD_API = 3/ETCD_API = 2/' pg.hcl")
	s.startWriter()

	s.Ensembles["pg"] += ", etcd_api = 2"
	s.apply()
	s.wantNoLoss("the takeover")

	// The base backup is that of the example, and the WAL leads through the takeover.
	chosen := s.markAndStop()
	s.Ensembles["pg-friday"] = patroni.Recovery("pg_1", inIndia(chosen)) + ", etcd_api = 2"
	s.apply()
	s.Inputs["serve"] = `"pg-friday"`
	s.apply()
	s.must(s.CheckIsAt(t.Context(), chosen))
}
