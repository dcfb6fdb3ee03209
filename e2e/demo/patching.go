package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
)

// patching has the scenes for a vulnerable package, from the advisory to the report.
var patching = []scene{
	{"A shop opens, with an old package in it", deployOld},
	{"Customers come, and stay through all that follows", openPatched},
	{"An advisory comes, and the shop is found vulnerable", learn},
	{"The same program is built with a later version of the package", rebuild},
	{"The shop is patched while customers are in it", patchShop},
	{"What is vulnerable does not come back", refuseOld},
	{"Did a customer notice?", judgePatch},
	{"The proof", provePatch},
}

const (
	// scanned is the time limit for an SBOM. Scans have a low priority, so they take long on a busy
	// machine.
	scanned    = 10 * time.Minute
	oldPackage = "CVE-2021-38561" // in golang.org/x/text before 0.3.7
	example    = "examples/patching"
)

// build builds the shop of the example with the packages in a module file.
func (s *stage) build(ctx context.Context, modules string) error {
	out := filepath.Join(s.repository, "build/patching/shop")
	s.say("$ go build -modfile %s -o build/patching/shop", modules)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-modfile", modules, "-o", out, ".")
	cmd.Dir = filepath.Join(s.repository, example)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, text)
	}
	return nil
}

func deployOld(ctx context.Context, s *stage) error {
	if err := s.build(ctx, "go.mod"); err != nil {
		return err
	}
	return s.must(ctx, "apply", "-yes", example+"/patching.hcl", "-var", "listen="+s.shop)
}

func openPatched(ctx context.Context, s *stage) error {
	const users = 20
	var err error
	s.customers, err = load.Start(context.WithoutCancel(ctx), load.Config{
		Target: s.shop, RevisionHeader: load.ShopRevisionHeader, Streams: []load.Stream{
			{Kind: load.KeepAlive, Rate: 100, Users: users, Path: "/", Check: welcomed},
			{Kind: load.Fresh, Rate: 50, Path: "/", Check: welcomed},
		},
	})
	if err != nil {
		return err
	}
	return s.watch(ctx, time.Second, false)
}

func welcomed(e load.Exchange) error {
	if string(e.Body) != "Welcome to the shop\n" {
		return fmt.Errorf("no greeting: %.80q", e.Body)
	}
	return nil
}

func learn(ctx context.Context, s *stage) error {
	return s.learn(ctx, example+"/GHSA-ppp9-7jff-5vj2.json", oldPackage)
}

func (s *stage) learn(ctx context.Context, advisory, id string) error {
	if err := s.must(ctx, "advisories", "import", advisory); err != nil {
		return err
	}
	err := awaitWithin(ctx, scanned, "the shop is known to be vulnerable", func() (bool, error) {
		found, err := s.node.API.Vulnerabilities(ctx, "shop", id)
		return err == nil && len(found.Items) == 1 && found.Items[0].Instances > 0, err
	})
	if err != nil {
		return err
	}
	return s.must(ctx, "vulnerabilities")
}

func rebuild(ctx context.Context, s *stage) error {
	if err := s.build(ctx, "patched.mod"); err != nil {
		return err
	}
	return s.must(ctx, "patch", "plan", oldPackage)
}

func patchShop(ctx context.Context, s *stage) error {
	return s.patch(ctx, oldPackage)
}

func (s *stage) patch(ctx context.Context, id string) error {
	if err := s.must(ctx, "patch", "run", "-yes", id); err != nil {
		return err
	}
	err := await(ctx, "no instance has the vulnerability", func() (bool, error) {
		found, err := s.node.API.Vulnerabilities(ctx, "", id)
		return err == nil && len(found.Items) == 0, err
	})
	if err != nil {
		return err
	}
	return s.must(ctx, "vulnerabilities")
}

func refuseOld(ctx context.Context, s *stage) error {
	code, err := s.instar(ctx, "rollback", "shop")
	if err == nil && code == 0 {
		err = errors.New("the shop returned to the vulnerable version")
	}
	return err
}

func judgePatch(ctx context.Context, s *stage) error {
	result := s.customers.Stop()
	s.customers = nil
	records, err := judge.Read(ctx, s.node.API)
	if err != nil {
		return err
	}
	switches, err := judge.Switches(records, "shop")
	if err != nil {
		return err
	}
	noticed := append(result.Failures(20), result.WrongRevision(judge.Timeline(switches))...)
	for _, line := range noticed[:min(20, len(noticed))] {
		s.say("✘ %s", line)
	}
	s.say("%d requests, %d failed", len(result.Records), result.Failed())
	if len(noticed) > 0 || len(switches) < 2 {
		return fmt.Errorf("customers noticed the patch, or there was none: %d switches", len(switches))
	}
	return nil
}

func provePatch(ctx context.Context, s *stage) error {
	return s.prove(ctx, oldPackage)
}

func (s *stage) prove(ctx context.Context, id string) error {
	path := filepath.Join(s.dir, "patch.html")
	if err := s.must(ctx, "patch", "report", id, "-out", path); err != nil {
		return err
	}
	if err := s.must(ctx, "report", "verify", path); err != nil {
		return err
	}
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	file, err := report.Open(page)
	if err != nil {
		return err
	}
	var r report.Report
	if err := json.Unmarshal(file.Data, &r); err != nil {
		return err
	}
	for i := range r.Topics {
		if t := &r.Topics[i]; t.ID == "instances" {
			s.say("%d instances had %s, %d are left", t.Count, id, t.Figures[0].Count)
			if t.Count == 0 || t.Figures[0].Count != 0 {
				return errors.New("the report does not prove that the vulnerability is gone")
			}
			return nil
		}
	}
	return errors.New("the report has no instances")
}
