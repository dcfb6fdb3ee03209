// Package seaweed runs SeaweedFS on the loopback interface, as a real S3 server for tests and benchmarks.
package seaweed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// Credentials are the variables with which clients are let in, one a line.
	Credentials = "AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=not-a-secret\n"
	identities  = `{"identities": [{"name": "tester", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "tester", "secretKey": "not-a-secret"}]}]}`
	startLimit = 3 * time.Minute
)

// Server is a running server.
type Server struct {
	Endpoint string // "http://127.0.0.1:8333"
	filer    string
	process  *exec.Cmd
}

// Start starts a server with its data in dir, and returns when it answers. It installs the program if necessary.
func Start(ctx context.Context, dir string) (*Server, error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	program, err := exec.CommandContext(ctx, filepath.Join(repository, ".ci/tool"), "weed").Output()
	if err != nil {
		return nil, fmt.Errorf("install SeaweedFS with micromamba: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600); err != nil {
		return nil, err
	}
	args := strings.Fields(`server -ip=127.0.0.1 -dir=. -master.telemetry=false -master.peers=none -volume.max=500
		-master.volumeSizeLimitMB=1024 -s3 -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3 -filer.localSocket=f`)
	addresses := map[string]string{}
	for _, part := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{part + ".port", part + ".port.grpc"} {
			port, err := node.FreePort()
			if err != nil {
				return nil, err
			}
			args, addresses[flag] = append(args, fmt.Sprintf("-%s=%d", flag, port)), fmt.Sprint("http://127.0.0.1:", port)
		}
	}
	var log bytes.Buffer
	s := &Server{Endpoint: addresses["s3.port"], filer: addresses["filer.port"]}
	s.process = exec.CommandContext(context.WithoutCancel(ctx), strings.TrimSpace(string(program)), args...)
	s.process.Dir, s.process.Stderr = dir, &log
	if err := s.process.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for {
		_, err := request(ctx, http.MethodGet, s.Endpoint+"/status", nil)
		if err == nil {
			_, err = request(ctx, http.MethodPut, s.filer+"/probe", make([]byte, 4096))
		}
		if err == nil {
			return s, nil
		}
		if retry.Pause(ctx, 200*time.Millisecond) != nil {
			s.Close()
			return nil, fmt.Errorf("SeaweedFS does not start: %w\n%s", err, &log)
		}
	}
}

// Close ends the server.
func (s *Server) Close() {
	_ = s.process.Process.Kill() // it may have ended
	_ = s.process.Wait()         // the error is the signal
}

// CreateBucket is for clients that do not create theirs.
func (s *Server) CreateBucket(ctx context.Context, name string) error {
	_, err := request(ctx, http.MethodPut, s.filer+"/buckets/"+name+"/created", []byte("yes"))
	return err
}

// Change lets edit change the bytes of an object, whose path begins with its bucket.
func (s *Server) Change(ctx context.Context, path string, edit func([]byte)) error {
	data, err := request(ctx, http.MethodGet, s.filer+"/buckets/"+path, nil)
	if err != nil {
		return err
	}
	edit(data)
	_, err = request(ctx, http.MethodPut, s.filer+"/buckets/"+path, data)
	return err
}

func request(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, url, answer.Status)
	}
	return data, errors.Join(err, answer.Body.Close())
}
