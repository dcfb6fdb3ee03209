package postgres

import (
	"testing"

	"github.com/instarhq/instar/e2e/harness"
	"github.com/instarhq/instar/e2e/patroni"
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

func TestTakeoverOfContainersWithAPI2(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Docker: true, Hasty: true})
	s.buildImage()
	s.deployExample("./to-containers localhost/patroni:1; sed -i 's/ETCD_API = 3/ETCD_API = 2/' pg.hcl")
	s.startWriter()

	s.Ensembles["pg"] += ", etcd_api = 2"
	s.apply()
	s.wantNoLoss("the takeover")
}
