package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core/audit/report"
)

// reportToAuditor creates a report about the demo, and verifies it.
func reportToAuditor(ctx context.Context, s *stage) error {
	path := filepath.Join(s.dir, "soc2.html")
	if err := s.must(ctx, "report", "create", "-framework", "soc2", "-from", "24h", "-out", path); err != nil {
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
	rows := map[string]int{}
	for i := range r.Topics {
		rows[r.Topics[i].ID] = r.Topics[i].Count
	}
	s.say("the report has %d changes, %d that a policy refused, and %d exceptions",
		rows["changes"], rows["refusals"], rows["exceptions"])
	if rows["changes"] == 0 || rows["policies"] > 0 && (rows["refusals"] == 0 || rows["exceptions"] == 0) {
		return fmt.Errorf("the report lacks a part of this story: %v", rows)
	}
	return nil
}
