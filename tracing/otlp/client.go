package otlp

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	grpcgzip "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// uploader sends export requests to a collector.
//
// The OpenTelemetry SDK's clients are not used. They always read the process environment, print malformed header
// values to stderr through a global logger, and report a partial success as an error of an internal type.
type uploader interface {
	Start(ctx context.Context) error
	Stop(ctx context.Context) error
	// UploadTraces returns a *partialSuccess if the collector accepted the request with a warning or only in part.
	UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error
}

// partialSuccess is a collector's report that it rejected some spans of a request, or none.
type partialSuccess struct {
	rejected int64
	message  string
}

func (p *partialSuccess) Error() string {
	return fmt.Sprintf("collector rejected %d spans: %s", p.rejected, p.message)
}

func partialSuccessOf(response *collector.ExportTraceServiceResponse) error {
	if p := response.GetPartialSuccess(); p.GetRejectedSpans() != 0 || p.GetErrorMessage() != "" {
		return &partialSuccess{rejected: p.GetRejectedSpans(), message: p.GetErrorMessage()}
	}
	return nil
}

func newUploader(to destination) uploader {
	if to.http {
		return &httpUploader{to: to}
	}
	return &grpcUploader{to: to}
}

type grpcUploader struct {
	to   destination
	conn *grpc.ClientConn
}

func (u *grpcUploader) Start(context.Context) (err error) {
	security := insecure.NewCredentials()
	if u.to.tls != nil {
		security = credentials.NewTLS(u.to.tls)
	}
	u.conn, err = grpc.NewClient(u.to.address, grpc.WithTransportCredentials(security))
	return err
}

func (u *grpcUploader) Stop(context.Context) error { return u.conn.Close() }

func (u *grpcUploader) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	var options []grpc.CallOption
	if u.to.gzip {
		options = append(options, grpc.UseCompressor(grpcgzip.Name))
	}
	ctx = metadata.NewOutgoingContext(ctx, metadata.New(u.to.headers))
	request := &collector.ExportTraceServiceRequest{ResourceSpans: spans}
	response, err := collector.NewTraceServiceClient(u.conn).Export(ctx, request, options...)
	if err != nil {
		return err
	}
	return partialSuccessOf(response)
}

const (
	protobufType = "application/x-protobuf"
	// responseBytesMax bounds how much of an HTTP response is read.
	responseBytesMax = 64 << 10
)

type httpUploader struct {
	to     destination
	client http.Client
}

func (u *httpUploader) Start(context.Context) error {
	u.client.Transport = &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: u.to.tls.Clone(), ForceAttemptHTTP2: true,
	}
	return nil
}

func (u *httpUploader) Stop(context.Context) error {
	u.client.CloseIdleConnections()
	return nil
}

func (u *httpUploader) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	request, err := u.request(ctx, spans)
	if err != nil {
		return fmt.Errorf("build export request: %w", err)
	}
	response, err := u.client.Do(request)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return fmt.Errorf("read response of %s: %w", u.to.address, err)
	}
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("POST %s: %s: %s", u.to.address, response.Status, bytes.TrimSpace(body))
	}
	var result collector.ExportTraceServiceResponse
	if !strings.HasPrefix(response.Header.Get("Content-Type"), protobufType) || proto.Unmarshal(body, &result) != nil {
		return nil // the status says that the spans were accepted
	}
	return partialSuccessOf(&result)
}

func (u *httpUploader) request(ctx context.Context, spans []*tracepb.ResourceSpans) (*http.Request, error) {
	body, err := proto.Marshal(&collector.ExportTraceServiceRequest{ResourceSpans: spans})
	if err != nil {
		return nil, err
	}
	if u.to.gzip {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, err := w.Write(body)
		if err := errors.Join(err, w.Close()); err != nil {
			return nil, err
		}
		body = compressed.Bytes()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, u.to.address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for name, value := range u.to.headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", protobufType)
	if u.to.gzip {
		request.Header.Set("Content-Encoding", "gzip")
	}
	return request, nil
}
