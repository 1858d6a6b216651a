package otlp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"sluice/internal/durable/smallfile"
)

// retry makes OpenTelemetry's clients repeat an export until its context ends. A collector can ask for longer pauses.
var retry = otlptracegrpc.RetryConfig{
	Enabled: true, InitialInterval: 500 * time.Millisecond, MaxInterval: 5 * time.Second,
}

// connection is one of OpenTelemetry's clients with the connection that it uses.
//
// These clients always read the process environment, so every option that a variable can set is overridden here.
type connection struct {
	otlptrace.Client // set by Start
	to               destination
	close            func() error
}

func (c *connection) Start(ctx context.Context) error {
	if err := checkLibraryFiles(); err != nil {
		return err
	}
	if c.to.http {
		c.useHTTP()
	} else if err := c.useGRPC(); err != nil {
		return err
	}
	if err := c.Client.Start(ctx); err != nil {
		return errors.Join(err, c.close())
	}
	return nil
}

// checkLibraryFiles applies the size limit to the files that OpenTelemetry's clients read when they are created. They
// read even those that are overridden, and no option prevents it.
func checkLibraryFiles() error {
	for _, prefix := range exporterPrefixes {
		for _, option := range []string{"CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"} {
			err := smallfile.Data.Check(strings.TrimSpace(os.Getenv(prefix + option)))
			if err != nil {
				return fmt.Errorf("%s: %w", prefix+option, err)
			}
		}
	}
	return nil
}

func (c *connection) Stop(ctx context.Context) error {
	return errors.Join(c.Client.Stop(ctx), c.close())
}

func (c *connection) useGRPC(options ...grpc.DialOption) error {
	security := insecure.NewCredentials()
	if c.to.tls != nil {
		security = credentials.NewTLS(c.to.tls)
	}
	reconnect := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	reconnect.Backoff.MaxDelay = retry.MaxInterval // by default, a collector that is back could wait for two minutes
	options = append(options,
		grpc.WithConnectParams(reconnect),
		grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(newCodec())),
	)
	if c.to.gzip {
		options = append(options, grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)))
	}
	conn, err := grpc.NewClient(c.to.address, options...)
	if err != nil {
		return err
	}
	c.close = conn.Close
	c.Client = otlptracegrpc.NewClient(otlptracegrpc.WithGRPCConn(conn), otlptracegrpc.WithHeaders(c.to.headers),
		otlptracegrpc.WithTimeout(0), otlptracegrpc.WithRetry(retry))
	return nil
}

func (c *connection) useHTTP() {
	client := &http.Client{Transport: retryAfterTransport{&http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.to.tls.Clone(), ForceAttemptHTTP2: true,
	}}}
	compression := otlptracehttp.NoCompression
	if c.to.gzip {
		compression = otlptracehttp.GzipCompression
	}
	c.close = func() error {
		client.CloseIdleConnections()
		return nil
	}
	c.Client = otlptracehttp.NewClient(otlptracehttp.WithHTTPClient(client), otlptracehttp.WithTLSClientConfig(nil),
		otlptracehttp.WithEndpointURL(c.to.address), otlptracehttp.WithHeaders(c.to.headers),
		otlptracehttp.WithEncoding(otlptracehttp.EncodingProtobuf),
		otlptracehttp.WithCompression(compression), otlptracehttp.WithRetry(otlptracehttp.RetryConfig(retry)))
}

// partialSuccess matches the clients' error for an export that was accepted in part or with a warning. Its type is
// internal to them.
var partialSuccess = regexp.MustCompile(`(?s)^OTLP partial success: .* \((-?\d+) spans rejected\)$`)

// rejectedSpans returns the number of rejected spans if err reports a partial success.
func rejectedSpans(err error) (n int64, partial bool) {
	if err == nil {
		return 0, false
	}
	match := partialSuccess.FindStringSubmatch(err.Error())
	if match == nil {
		return 0, false
	}
	n, err = strconv.ParseInt(match[1], 10, 64)
	return n, err == nil
}

// requestedDelay returns the pause that a gRPC collector asked for in the last response to a failed export, or 0.
func requestedDelay(err error) time.Duration {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			return info.GetRetryDelay().AsDuration()
		}
	}
	return 0
}
