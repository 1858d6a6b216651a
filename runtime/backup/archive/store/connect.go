package store

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"strings"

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
	client, err := s.probe(ctx, t, routes[0])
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
	client, err := s.probe(ctx, t, r)
	switch response := responseOf(err); {
	case err == nil:
		return client, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case response.StatusCode != 0 && response.Code != responseOf(first).Code:
		return nil, fmt.Errorf("%v; with the bucket in the host name: %w", first, err)
	}
	return nil, first // the host does not exist, or ignores the bucket in its name
}

// probe lists one object, in the region that the server asks for.
func (s *s3) probe(ctx context.Context, t *transport, r route) (*minio.Core, error) {
	client, err := s.probeOnce(ctx, t, r)
	if region := responseOf(err).Region; region != "" && region != r.region {
		r.region = region
		return s.probeOnce(ctx, t, r)
	}
	return client, err
}

func (s *s3) probeOnce(ctx context.Context, t *transport, r route) (*minio.Core, error) {
	client, err := minio.NewCore(r.endpoint.Host, &minio.Options{
		Creds: s.credentials, Secure: r.endpoint.Scheme == "https", Region: r.region, BucketLookup: r.lookup,
		Transport: t, MaxRetries: triesMax,
	})
	if err != nil {
		return nil, setupError{fmt.Errorf("archive endpoint: %w", err)}
	}
	_, err = operate(ctx, func(ctx context.Context) error {
		options := minio.ListObjectsOptions{Prefix: s.dir(""), MaxKeys: 1}
		for object := range client.ListObjectsIter(ctx, s.bucket, options) {
			return object.Err
		}
		return endOfListing(ctx)
	})
	return client, err
}

var errNoListing = errors.New("the response is not a bucket's listing: a proxy or a web server may be in the way")

// endOfListing returns an error unless the listing of the operation in ctx is complete. minio-go ends a cancelled one
// without an error. It also decodes any XML document as an empty last page, including a web page or a list of buckets.
func endOfListing(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var root struct{ XMLName xml.Name }
	page := ctx.Value(operationKey{}).(*operation).response.Load()
	if page == nil || xml.Unmarshal(*page, &root) != nil {
		return errNoListing
	}
	for _, prefix := range []string{"ListBucketResult", "ListBucketV2", "ListObjects"} { // servers differ
		if strings.HasPrefix(root.XMLName.Local, prefix) {
			return nil
		}
	}
	return errNoListing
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
