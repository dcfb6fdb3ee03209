package main

import (
	"context"
	_ "embed" // for the declaration
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/e2e/lib/load"
)

//go:embed shop.hcl
var shopDeclaration string

// useCases has the scenes of the short demo.
var useCases = []scene{
	{"A shop opens on three nodes", openShop},
	{"Blue-green deployment: a release and its rollback, under load", releaseAndReturn},
	{"Autoscaling: more customers come", scaleOut},
	{"Security patching: a fixed build replaces the shop, and no old instance stays", patchBuild},
	{"Audit: who has changed what, and is the log intact?", showAudit},
	{"Disaster recovery: all three nodes are lost, with their disks", recoverSite},
}

// typeAll runs command lines that must succeed.
func (s *stage) typeAll(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := s.must(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// useBuild puts a version of `make shop` into the project.
func (s *stage) useBuild(version string) error {
	program, err := os.ReadFile(filepath.Join(s.repository, "build/shop", version, "shop"))
	if err != nil {
		return err
	}
	s.say("./shop is now version %s", version)
	return os.WriteFile(filepath.Join(s.project, "shop"), program, 0o755)
}

// awaitVersion asks the shop as a customer does.
func (s *stage) awaitVersion(ctx context.Context, version string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.shop+"/api/identity", http.NoBody)
	if err != nil {
		return err
	}
	err = await(ctx, "version "+version+" answers", func() (bool, error) {
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return false, err
		}
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		return strings.Contains(string(body), fmt.Sprintf(`"version":%q`, version)), err
	})
	if err == nil {
		s.say("customers get version %s", version)
	}
	return err
}

func (s *stage) sendCustomers(ctx context.Context, scale float64) (*load.Run, error) {
	return load.Start(context.WithoutCancel(ctx), load.Config{
		Target: s.shop, RevisionHeader: load.ShopRevisionHeader, Streams: load.ShopStreams(scale),
	})
}

func openShop(ctx context.Context, s *stage) (err error) {
	s.project = s.dir
	declaration := strings.Replace(shopDeclaration, "127.0.0.1:8080", s.shop, 1)
	if err := os.WriteFile(filepath.Join(s.project, "shop.hcl"), []byte(declaration), 0o600); err != nil {
		return err
	}
	if err := s.useBuild("1"); err != nil {
		return err
	}
	if err := s.typeAll(ctx, "apply -yes shop.hcl"); err != nil {
		return err
	}

	s.say("customers send about 50 requests a second, and each answer is checked")
	s.customers, err = s.sendCustomers(ctx, 0.25)
	return err
}

func releaseAndReturn(ctx context.Context, s *stage) error {
	if err := s.useBuild("2"); err != nil {
		return err
	}
	if err := s.typeAll(ctx, "apply -yes shop.hcl -reason sale"); err != nil {
		return err
	}
	if err := s.awaitVersion(ctx, "2"); err != nil {
		return err
	}

	if err := s.typeAll(ctx, "rollback shop -reason too-early"); err != nil {
		return err
	}
	return s.awaitVersion(ctx, "1")
}

func scaleOut(ctx context.Context, s *stage) error {
	more, err := s.sendCustomers(ctx, 0.7)
	if err != nil {
		return err
	}
	defer more.Stop()

	if _, err := s.awaitCount(ctx, "more instances", func(n int) bool { return n > 2 }); err != nil {
		return err
	}
	if err := s.typeAll(ctx, "scale explain shop"); err != nil {
		return err
	}
	if failures := more.Stop().Failures(1); len(failures) > 0 {
		return errors.New("a request has failed: " + failures[0])
	}
	return nil
}

func patchBuild(ctx context.Context, s *stage) error {
	s.say("suppose that version 1 is vulnerable; `make demo-patching` builds the scanner, which finds that by itself")
	if err := s.useBuild("3"); err != nil {
		return err
	}
	if err := s.typeAll(ctx, "apply -yes shop.hcl -reason security-fix", "service retire shop -wait"); err != nil {
		return err
	}
	return s.awaitVersion(ctx, "3")
}

func showAudit(ctx context.Context, s *stage) error {
	if err := s.typeAll(ctx, "audit list -people -n 5", "audit verify"); err != nil {
		return err
	}

	f, err := s.judge(ctx)
	if err != nil {
		return err
	}
	s.say("the customers go home: %d requests, %d failed, %d to a wrong revision", f.Requests, f.Failed, f.WrongRevision)
	if noticed := slices.Concat(f.failures, f.wrong, f.broken); len(noticed)+f.WebSocketLost > 0 {
		return fmt.Errorf("%d WebSocket sessions were lost: %.2000s", f.WebSocketLost, strings.Join(noticed, "\n"))
	}
	return nil
}

func recoverSite(ctx context.Context, s *stage) error {
	if err := s.typeAll(ctx, "snapshot save -artifacts site.instar"); err != nil {
		return err
	}
	if err := s.loseSite(ctx); err != nil {
		return err
	}

	s.say("only site.instar is left, and a new, empty node")
	if err := s.typeAll(ctx, "snapshot restore -yes site.instar", "recovery approve -yes -missing"); err != nil {
		return err
	}
	return s.awaitVersion(ctx, "3")
}

// loseSite ends all that the nodes run, deletes their data and the shop's program, and starts an empty node.
func (s *stage) loseSite(ctx context.Context) error {
	err := errors.Join(s.cluster.Teardown(ctx), os.Remove(filepath.Join(s.project, "shop")))
	for _, n := range s.cluster.Nodes {
		err = errors.Join(err, os.RemoveAll(n.DataDir()))
	}
	if err != nil {
		return err
	}

	s.cluster.Nodes, s.cluster.Names = nil, nil
	s.node, err = s.cluster.Add(ctx)
	return err
}
