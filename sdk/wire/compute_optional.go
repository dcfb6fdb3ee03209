package wire

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// Every client implements the optional interfaces. The error is Unsupported if the driver does not.
var (
	_ sdk.ArtifactKeeper  = (*computeClient)(nil)
	_ sdk.ContentReader   = (*computeClient)(nil)
	_ sdk.EvidenceFinder  = (*computeClient)(nil)
	_ sdk.WorkloadChecker = (*computeClient)(nil)
	_ sdk.VersionLister   = (*computeClient)(nil)
	_ sdk.HealthCommander = (*computeClient)(nil)
	_ sdk.ImageDescriber  = (*computeClient)(nil)
	_ sdk.VolumeFinder    = (*computeClient)(nil)
	_ sdk.Executor        = (*computeClient)(nil)
	_ sdk.Attacher        = (*computeClient)(nil)
)

// chunk is the largest number of an artifact's bytes in one message.
const chunk = 256 << 10

// ExportArtifact implements sdk.ArtifactKeeper.
func (c *computeClient) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	return c.export(ctx, &driverv1.ExportArtifactRequest{Digest: digest}, w)
}

// ReadContent implements sdk.ContentReader.
func (c *computeClient) ReadContent(ctx context.Context, digest string, w io.Writer) error {
	return c.export(ctx, &driverv1.ExportArtifactRequest{Digest: digest, Content: true}, w)
}

func (c *computeClient) export(ctx context.Context, request *driverv1.ExportArtifactRequest, w io.Writer) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.ExportArtifactResponse], error) {
		return c.compute.ExportArtifact(ctx, request)
	}, func(m *driverv1.ExportArtifactResponse) error {
		_, err := w.Write(m.GetData())
		return err
	})
}

// ImportArtifact implements sdk.ArtifactKeeper. If r fails, the call is cancelled, so that the driver does not mistake
// a part for the whole artifact.
func (c *computeClient) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.compute.ImportArtifact(call)
	if err != nil {
		return fromStatus(ctx, err)
	}
	if err := sendChunks(stream, digest, r); err != nil {
		return err
	}
	_, err = stream.CloseAndRecv()
	return fromStatus(ctx, err)
}

// sendChunks sends all of r. It stops early if the driver has ended the call; the answer then has the reason.
func sendChunks(
	stream grpc.ClientStreamingClient[driverv1.ImportArtifactRequest, driverv1.ImportArtifactResponse],
	digest string, r io.Reader,
) error {
	message := &driverv1.ImportArtifactRequest{Digest: digest}
	for {
		data := make([]byte, chunk) // gRPC may still use the previous one
		n, err := io.ReadFull(r, data)
		ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !ended {
			return err
		}
		message.Data = data[:n]
		if n > 0 || message.Digest != "" {
			ended = stream.Send(message) != nil || ended
		}
		if ended {
			return nil
		}
		message = &driverv1.ImportArtifactRequest{}
	}
}

func (s *computeServer) keeper() (sdk.ArtifactKeeper, error) {
	if keeper, ok := s.impl.(sdk.ArtifactKeeper); ok {
		return keeper, nil
	}
	return nil, sdk.Unsupported("this driver cannot export and import artifacts")
}

// ExportArtifact answers driverv1.ComputeService.
func (s *computeServer) ExportArtifact(
	req *driverv1.ExportArtifactRequest, stream grpc.ServerStreamingServer[driverv1.ExportArtifactResponse],
) error {
	if reader, ok := s.impl.(sdk.ContentReader); ok && req.GetContent() {
		return toStatus(stream.Context(), reader.ReadContent(stream.Context(), req.GetDigest(), chunkWriter{stream}))
	}
	keeper, err := s.keeper()
	if err == nil {
		err = keeper.ExportArtifact(stream.Context(), req.GetDigest(), chunkWriter{stream})
	}
	return toStatus(stream.Context(), err)
}

// ImportArtifact answers driverv1.ComputeService.
func (s *computeServer) ImportArtifact(
	stream grpc.ClientStreamingServer[driverv1.ImportArtifactRequest, driverv1.ImportArtifactResponse],
) error {
	keeper, err := s.keeper()
	if err != nil {
		return toStatus(stream.Context(), err)
	}
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		err = sdk.InvalidConfig("artifact.digest", "the import has no digest")
	}
	if err == nil {
		err = keeper.ImportArtifact(stream.Context(), first.GetDigest(), &chunkReader{stream: stream, data: first.GetData()})
	}
	if err != nil {
		return toStatus(stream.Context(), err)
	}
	return stream.SendAndClose(&driverv1.ImportArtifactResponse{})
}

// chunkWriter sends the written bytes in messages of limited size.
type chunkWriter struct {
	stream grpc.ServerStreamingServer[driverv1.ExportArtifactResponse]
}

// Write implements io.Writer.
func (w chunkWriter) Write(data []byte) (int, error) {
	for done := 0; done < len(data); {
		part := append([]byte(nil), data[done:min(done+chunk, len(data))]...) // gRPC may keep a reference
		if err := w.stream.Send(&driverv1.ExportArtifactResponse{Data: part}); err != nil {
			return done, err
		}
		done += len(part)
	}
	return len(data), nil
}

// chunkReader reads the sent bytes. It returns io.EOF only if the sender has sent everything.
type chunkReader struct {
	stream grpc.ClientStreamingServer[driverv1.ImportArtifactRequest, driverv1.ImportArtifactResponse]
	data   []byte
	err    error
}

// Read implements io.Reader.
func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 && r.err == nil {
		var message *driverv1.ImportArtifactRequest
		message, r.err = r.stream.Recv()
		if r.err == nil {
			r.data = message.GetData()
		}
	}
	if len(r.data) == 0 {
		return 0, r.err
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

var evidenceKinds = enum[sdk.EvidenceKind, driverv1.EvidenceKind]{
	sdk.EvidenceSignature: driverv1.EvidenceKind_EVIDENCE_KIND_SIGNATURE,
	sdk.EvidenceBill:      driverv1.EvidenceKind_EVIDENCE_KIND_BILL,
}

// FindEvidence implements sdk.EvidenceFinder.
func (c *computeClient) FindEvidence(
	ctx context.Context, artifact sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.FindEvidenceResponse], error) {
		return c.compute.FindEvidence(ctx, &driverv1.FindEvidenceRequest{
			Artifact: artifactToWire(artifact), Kinds: each(kinds, evidenceKinds.toWire), Rule: ruleToWire(ctx),
		})
	}, func(m *driverv1.FindEvidenceResponse) error {
		return found(sdk.Evidence{
			Kind: evidenceKinds.fromWire(m.GetKind()), Type: m.GetType(), Data: m.GetData(),
			Signature: m.GetSignature(), Digest: m.GetDigest(),
		})
	})
}

// FindEvidence answers driverv1.ComputeService.
func (s *computeServer) FindEvidence(
	req *driverv1.FindEvidenceRequest, stream grpc.ServerStreamingServer[driverv1.FindEvidenceResponse],
) error {
	finder, ok := s.impl.(sdk.EvidenceFinder)
	if !ok {
		return toStatus(stream.Context(), sdk.Unsupported("this driver does not support evidence"))
	}
	ctx, _ := ruleFromWire(stream.Context(), req.GetRule())
	err := finder.FindEvidence(ctx, artifactFromWire(req.GetArtifact()), each(req.GetKinds(), evidenceKinds.fromWire),
		func(e sdk.Evidence) error {
			return stream.Send(&driverv1.FindEvidenceResponse{
				Kind: evidenceKinds.toWire(e.Kind), Type: e.Type, Data: e.Data, Signature: e.Signature, Digest: e.Digest,
			})
		})
	return toStatus(ctx, err)
}

// ListVersions implements sdk.VersionLister.
func (c *computeClient) ListVersions(ctx context.Context, source string) ([]string, error) {
	resp, err := c.compute.ListVersions(ctx, &driverv1.ListVersionsRequest{Source: source})
	if err != nil {
		return nil, fromStatus(ctx, err)
	}
	return resp.GetVersions(), nil
}

// ListVersions answers driverv1.ComputeService.
func (s *computeServer) ListVersions(
	ctx context.Context, req *driverv1.ListVersionsRequest,
) (*driverv1.ListVersionsResponse, error) {
	lister, ok := s.impl.(sdk.VersionLister)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not list versions"))
	}
	versions, err := lister.ListVersions(ctx, req.GetSource())
	if err != nil {
		return nil, toStatus(ctx, err)
	}
	return &driverv1.ListVersionsResponse{Versions: versions}, nil
}

// CheckWorkload implements sdk.WorkloadChecker.
func (c *computeClient) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	_, err := c.compute.CheckWorkload(ctx, &driverv1.CheckWorkloadRequest{Spec: specToWire(spec)})
	return fromStatus(ctx, err)
}

// CheckWorkload answers driverv1.ComputeService.
func (s *computeServer) CheckWorkload(
	ctx context.Context, req *driverv1.CheckWorkloadRequest,
) (*driverv1.CheckWorkloadResponse, error) {
	checker, ok := s.impl.(sdk.WorkloadChecker)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not check workloads"))
	}
	return &driverv1.CheckWorkloadResponse{}, toStatus(ctx, checker.CheckWorkload(ctx, specFromWire(req.GetSpec())))
}

// RunHealthCommand implements sdk.HealthCommander.
func (c *computeClient) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	resp, err := c.compute.RunHealthCommand(ctx, &driverv1.RunHealthCommandRequest{
		Spec: specToWire(spec), Timeout: durationpb.New(timeout),
	})
	return sdk.HealthResult{Failure: resp.GetFailure(), Output: string(resp.GetOutput())}, fromStatus(ctx, err)
}

// RunHealthCommand answers driverv1.ComputeService.
func (s *computeServer) RunHealthCommand(
	ctx context.Context, req *driverv1.RunHealthCommandRequest,
) (*driverv1.RunHealthCommandResponse, error) {
	commander, ok := s.impl.(sdk.HealthCommander)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not run health commands"))
	}
	result, err := commander.RunHealthCommand(ctx, specFromWire(req.GetSpec()), req.GetTimeout().AsDuration())
	if err != nil {
		return nil, toStatus(ctx, err)
	}
	return &driverv1.RunHealthCommandResponse{
		Failure: strings.ToValidUTF8(result.Failure, "?"), Output: []byte(result.Output),
	}, nil
}

// DescribeImage implements sdk.ImageDescriber.
func (c *computeClient) DescribeImage(ctx context.Context, artifact sdk.Artifact) (sdk.Image, error) {
	resp, err := c.container.DescribeImage(ctx, &driverv1.DescribeImageRequest{Artifact: artifactToWire(artifact)})
	port := func(number int32) int { return int(number) }
	image := sdk.Image{
		TCPPorts: each(resp.GetTcpPorts(), port), UDPPorts: each(resp.GetUdpPorts(), port), Volumes: resp.GetVolumes(),
		Entrypoint: resp.GetEntrypoint(), Command: resp.GetCommand(),
	}
	if h := resp.GetHealth(); h != nil {
		image.Health = &sdk.ImageHealth{
			Interval: h.GetInterval().AsDuration(), Timeout: h.GetTimeout().AsDuration(),
			StartPeriod: h.GetStartPeriod().AsDuration(), Retries: int(h.GetRetries()),
		}
	}
	return image, fromStatus(ctx, err)
}

// DescribeImage answers driverv1.ContainerService.
func (s *computeServer) DescribeImage(
	ctx context.Context, req *driverv1.DescribeImageRequest,
) (*driverv1.DescribeImageResponse, error) {
	describer, ok := s.impl.(sdk.ImageDescriber)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not describe images"))
	}

	image, err := describer.DescribeImage(ctx, artifactFromWire(req.GetArtifact()))
	port := func(number int) int32 { return int32(number) }
	resp := &driverv1.DescribeImageResponse{
		TcpPorts: each(image.TCPPorts, port), UdpPorts: each(image.UDPPorts, port), Volumes: each(image.Volumes, text),
		Entrypoint: each(image.Entrypoint, text), Command: each(image.Command, text),
	}
	if h := image.Health; h != nil {
		resp.Health = &driverv1.ImageHealth{
			Interval: durationToWire(h.Interval), Timeout: durationToWire(h.Timeout),
			StartPeriod: durationToWire(h.StartPeriod), Retries: int32(h.Retries),
		}
	}
	return resp, toStatus(ctx, err)
}

// FindVolume implements sdk.VolumeFinder.
func (c *computeClient) FindVolume(ctx context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	resp, err := c.container.FindVolume(ctx, &driverv1.FindVolumeRequest{
		Source: query.Source, Project: query.Project, Service: query.Service, Path: query.Path,
	})
	writers := each(resp.GetWriters(), func(w *driverv1.VolumeWriter) sdk.VolumeWriter {
		return sdk.VolumeWriter{
			Name: w.GetName(), Project: w.GetProject(), Service: w.GetService(), Running: w.GetRunning(),
			Hostname: w.GetHostname(),
		}
	})
	return sdk.FoundVolume{Source: resp.GetSource(), Dir: resp.GetDir(), Writers: writers}, fromStatus(ctx, err)
}

// FindVolume answers driverv1.ContainerService.
func (s *computeServer) FindVolume(
	ctx context.Context, req *driverv1.FindVolumeRequest,
) (*driverv1.FindVolumeResponse, error) {
	finder, ok := s.impl.(sdk.VolumeFinder)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not find volumes"))
	}

	found, err := finder.FindVolume(ctx, sdk.VolumeQuery{
		Source: req.GetSource(), Project: req.GetProject(), Service: req.GetService(), Path: req.GetPath(),
	})
	writers := each(found.Writers, func(w sdk.VolumeWriter) *driverv1.VolumeWriter {
		return &driverv1.VolumeWriter{
			Name: w.Name, Project: w.Project, Service: w.Service, Running: w.Running, Hostname: text(w.Hostname),
		}
	})
	return &driverv1.FindVolumeResponse{Source: found.Source, Dir: found.Dir, Writers: writers}, toStatus(ctx, err)
}

// Attach implements sdk.Attacher.
func (c *computeClient) Attach(
	ctx context.Context, id string, in <-chan sdk.TerminalInput, out func([]byte) error,
) error {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.compute.Attach(call)
	if err == nil {
		err = stream.Send(&driverv1.AttachRequest{Id: id})
	}
	if err != nil && !errors.Is(err, io.EOF) { // after io.EOF, Recv returns the cause
		return fromStatus(ctx, err)
	}
	go func() {
		for {
			select {
			case typed := <-in:
				if stream.Send(&driverv1.AttachRequest{
					Data: typed.Data, Rows: uint32(typed.Rows), Columns: uint32(typed.Columns),
				}) != nil {
					return
				}
			case <-call.Done():
				return
			}
		}
	}()
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return ctx.Err()
		}
		if err != nil {
			return fromStatus(ctx, err)
		}
		if err := out(message.GetData()); err != nil {
			return err
		}
	}
}

// Attach answers driverv1.ComputeService.
func (s *computeServer) Attach(stream grpc.BidiStreamingServer[driverv1.AttachRequest, driverv1.AttachResponse]) error {
	ctx := stream.Context()
	attacher, ok := s.impl.(sdk.Attacher)
	if !ok {
		return toStatus(ctx, sdk.Unsupported("this driver has no terminals"))
	}
	first, err := stream.Recv()
	if err != nil {
		return toStatus(ctx, err)
	}
	in := make(chan sdk.TerminalInput)
	go func() {
		for message := first; ; {
			if len(message.GetData()) > 0 || message.GetRows() > 0 {
				select {
				case in <- sdk.TerminalInput{
					Data: message.GetData(), Rows: int(message.GetRows()), Columns: int(message.GetColumns()),
				}:
				case <-ctx.Done():
					return
				}
			}
			var err error
			message, err = stream.Recv()
			if err != nil {
				return // the call's context ends, too
			}
		}
	}()
	return toStatus(ctx, attacher.Attach(ctx, first.GetId(), in, func(data []byte) error {
		return stream.Send(&driverv1.AttachResponse{Data: append([]byte(nil), data...)}) // gRPC may keep a reference
	}))
}
