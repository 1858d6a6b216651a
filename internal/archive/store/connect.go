package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/minio/minio-go/v7"
)

// triesMax bounds how often minio-go sends a request that fails.
const triesMax = 4

// connect returns a client that has listed the bucket. Nothing else may be tried before: on a wrong route, an object
// seems to be missing, or is stored under another name. Until it succeeds, each call reads the settings again.
func (s *s3) connect(ctx context.Context) (*minio.Core, error) {
	if client := s.client.Load(); client != nil {
		return client, nil
	}
	p, err := loadProfile(s.location.Credentials)
	if err != nil {
		return nil, err
	}
	routes, err := routesTo(s.bucket, s.location.Endpoint, p)
	if err != nil {
		return nil, err
	}
	roots, advice := loadRoots(caFiles(p))
	t := newTransport(s.dial, roots)
	client, _, err := s.probe(ctx, t, routes[0])
	if len(routes) > 1 && mayBeWrongRoute(err) {
		client, err = s.fallBack(ctx, t, routes[1], err)
	}
	if err != nil {
		t.connections.CloseIdleConnections()
		if refusesCertificate(err) {
			err = fmt.Errorf("%w (%s)", err, advice)
		}
		return nil, err
	}
	s.client.Store(client)
	return client, nil
}

func mayBeWrongRoute(err error) bool {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.IsNotFound
	}
	r := responseOf(err)
	wrongKeys := r.Code == "InvalidAccessKeyId" || r.Code == "SignatureDoesNotMatch"
	return refusesCertificate(err) || refused(r) && !wrongKeys
}

// fallBack tries the bucket as a virtual host after the usual route has failed with first.
func (s *s3) fallBack(ctx context.Context, t *transport, r route, first error) (*minio.Core, error) {
	client, listing, err := s.probe(ctx, t, r)
	// A server that ignores the host name responds with its list of buckets, which decodes as an empty listing.
	ofBucket := bytes.Contains(listing, []byte(">"+s.bucket+"<")) && !bytes.Contains(listing, []byte("<Buckets"))
	switch response := responseOf(err); {
	case err == nil && ofBucket:
		return client, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case response.StatusCode != 0 && response.Code != responseOf(first).Code:
		return nil, fmt.Errorf("%v; with the bucket in the host name: %w", first, err)
	}
	return nil, first // the host does not exist, or ignores the bucket in its name
}

// probe lists one object, in the region that the server asks for. It also returns the response's body.
func (s *s3) probe(ctx context.Context, t *transport, r route) (*minio.Core, []byte, error) {
	client, listing, err := s.probeOnce(ctx, t, r)
	if region := responseOf(err).Region; region != "" && region != r.region {
		r.region = region
		return s.probeOnce(ctx, t, r)
	}
	return client, listing, err
}

func (s *s3) probeOnce(ctx context.Context, t *transport, r route) (*minio.Core, []byte, error) {
	client, err := minio.NewCore(r.endpoint.Host, &minio.Options{
		Creds: s.credentials, Secure: r.endpoint.Scheme == "https", Region: r.region, BucketLookup: r.lookup,
		Transport: t, MaxRetries: triesMax,
	})
	if err != nil {
		return nil, nil, setupError{fmt.Errorf("archive endpoint: %w", err)}
	}
	listing, err := operate(ctx, func(ctx context.Context) error {
		options := minio.ListObjectsOptions{Prefix: s.dir(""), MaxKeys: 1}
		for object := range client.ListObjectsIter(ctx, s.bucket, options) {
			return object.Err
		}
		return ctx.Err()
	})
	return client, listing, err
}

// operate runs the requests of call, and returns the body of the last response.
func operate(ctx context.Context, call func(context.Context) error) (body []byte, err error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	op := &operation{abort: abort}
	if err = call(context.WithValue(ctx, operationKey{}, op)); err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if last := op.response.Load(); last != nil {
		body = *last
	}
	return body, err
}
