// Command opa runs Open Policy Agent for e2e/bench/policy. It reads a JSON document with the module and the services,
// and then a line for each round. It answers each round with a line that has the time and the violations.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/rego"
)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "opa:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	in := bufio.NewReader(os.Stdin)
	line, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	var given struct {
		Module   string
		Services []map[string]any
	}
	if err := json.Unmarshal(line, &given); err != nil {
		return err
	}
	begin := cpuTime()
	query, err := rego.New(rego.Query("data.bench.violations"), rego.Module("bench.rego", given.Module)).
		PrepareForEval(ctx)
	if err != nil {
		return err
	}
	out := json.NewEncoder(os.Stdout)
	if err := out.Encode(map[string]any{"Milliseconds": since(begin)}); err != nil {
		return err
	}
	inputs := make([]ast.Value, len(given.Services))
	for i, service := range given.Services {
		inputs[i], err = ast.InterfaceToValue(service)
		if err != nil {
			return err
		}
	}
	for {
		if _, err := in.ReadBytes('\n'); err != nil {
			return nil // there are no more rounds
		}
		runtime.GC()
		begin := cpuTime()
		results := make([]rego.ResultSet, len(inputs))
		for i := range inputs {
			results[i], err = query.Eval(ctx, rego.EvalParsedInput(inputs[i]))
			if err != nil {
				return err
			}
		}
		took := since(begin)
		found := []string{}
		for i, result := range results {
			for _, name := range result[0].Expressions[0].Value.([]any) {
				found = append(found, fmt.Sprintf("%v/%v", given.Services[i]["name"], name))
			}
		}
		slices.Sort(found)
		if err := out.Encode(map[string]any{"Milliseconds": took, "Violations": found}); err != nil {
			return err
		}
	}
}

func since(begin time.Duration) float64 { return (cpuTime() - begin).Seconds() * 1000 }

// cpuTime returns the CPU time of this process. Other load on the machine has no influence on it.
func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
