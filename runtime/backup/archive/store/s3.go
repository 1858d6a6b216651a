package store

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3 is a Store in a bucket.
type s3 struct {
	location       Location
	bucket, prefix string
	encryption     encrypt.ServerSide // may be nil
	keys           *keySource
	credentials    *credentials.Credentials // caches keys
	dial           dialFunc

	client atomic.Pointer[minio.Core] // nil until connect succeeds; read by every operation
}

func openS3(l Location) (*s3, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(l.URL, "s3://"), "/")
	if strings.Contains(bucket, ":") && strings.Contains(l.URL, "@") { // a secret key can contain a slash
		return nil, errors.New("the archive URL must not contain keys: see --archive-credentials")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("the archive URL must be s3://bucket/prefix: %w", err)
	}
	p, _ := loadProfile(l.Credentials) // the file may appear later, and connect reports it until then
	routes, err := routesTo(bucket, l.Endpoint, p)
	if err != nil {
		return nil, err
	}
	if _, err := minio.New(routes[0].endpoint.Host, &minio.Options{Transport: &transport{}}); err != nil {
		return nil, fmt.Errorf("archive endpoint: %w", err)
	}
	keys := &keySource{flag: l.Credentials}
	s := &s3{
		location: l, bucket: bucket, prefix: path.Clean("/" + prefix),
		keys: keys, credentials: credentials.New(keys), dial: dialTCP,
	}
	if s.encryption, err = parseSSE(l.SSE); err != nil {
		return nil, err
	}
	return s, nil
}

func parseSSE(text string) (encrypt.ServerSide, error) {
	method, key, hasKey := strings.Cut(trim(text), "=")
	method, key = strings.ToLower(trim(method)), trim(key)
	switch {
	case method == "" && !hasKey:
		return nil, nil
	case method == "aes256" && !hasKey:
		return encrypt.NewSSE(), nil
	case method == "aws:kms" && hasKey == (key != "") && len(strings.Fields(key)) <= 1:
		return encrypt.NewSSEKMS(key, nil)
	}
	return nil, errors.New("--archive-sse must be AES256, aws:kms or aws:kms=KEY")
}

func (s *s3) key(name string) string { return path.Join(s.prefix, name)[1:] }

// dir returns the prefix of the keys in a directory.
func (s *s3) dir(name string) string { return strings.TrimPrefix(s.key(name)+"/", "/") }

// do runs one operation. After a failure the next one loads the keys again, in case they were rotated.
func (s *s3) do(ctx context.Context, call func(context.Context, *minio.Core) error) error {
	client, err := s.connect(ctx)
	if err == nil {
		var body []byte
		body, err = operate(ctx, func(ctx context.Context) error { return call(ctx, client) })
		switch {
		case err == nil:
			return nil
		case responseOf(err).Code != minio.NoSuchKey:
		case len(body) == 0 || bytes.Contains(body, []byte(minio.NoSuchKey)):
			return ErrNotFound
		default: // minio-go gives that code to any 404 that it cannot parse
			err = errors.New("the response is 404 Not Found, but not from an S3 server: a proxy may have lost its route")
		}
	}
	if refusesCertificate(err) {
		s.client.Store(nil) // the CA may have been replaced
	}
	if ctx.Err() == nil { // Expire waits for a retrieval in progress
		s.credentials.Expire()
	}
	return s.keys.redact(s.explain(err))
}

// explain adds to a server's refusal what the operator can do.
func (s *s3) explain(err error) error {
	switch r := responseOf(err); {
	case r.StatusCode == http.StatusRequestEntityTooLarge || r.Code == minio.EntityTooLarge:
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case r.StatusCode/100 == 4 && s.keys.anonymous():
		advice := "no keys were sent: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --archive-credentials"
		if p, _ := loadProfile(s.location.Credentials); p.skipped != nil {
			advice += "; " + p.skipped.Error()
		}
		return fmt.Errorf("%w (%s)", err, advice)
	case r.Code == minio.AuthorizationHeaderMalformed || r.Code == minio.InvalidRegion:
		return fmt.Errorf("%w (set AWS_REGION to the bucket's region)", err)
	}
	return err
}

// Put has the server check an MD5 digest, which buckets with Object Lock require.
func (s *s3) Put(ctx context.Context, name string, data []byte) error {
	var digest [md5.Size]byte
	fips140.WithoutEnforcement(func() { digest = md5.Sum(data) }) // it only detects accidents
	return s.do(ctx, func(ctx context.Context, client *minio.Core) error {
		_, err := client.PutObject(ctx, s.bucket, s.key(name), bytes.NewReader(data), int64(len(data)),
			base64.StdEncoding.EncodeToString(digest[:]), "",
			minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption})
		switch code := responseOf(err).Code; {
		case code == minio.NoSuchKey: // minio-go's name for any 404 without a body
			return setupError{errors.New("the server responds to an upload with 404 Not Found")}
		case code == minio.AccessDenied && s.encryption == nil:
			return fmt.Errorf("%w (if the bucket's policy demands an encryption header, set --archive-sse)", err)
		}
		return err
	})
}

func (s *s3) Get(ctx context.Context, name string) (data []byte, err error) {
	err = s.do(ctx, func(ctx context.Context, client *minio.Core) error {
		body, info, _, err := client.GetObject(ctx, s.bucket, s.key(name), minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }() // it was only read
		data, err = readObject(body, info.Size)
		return err
	})
	return data, err
}

// beyondMax is how many names past its span a listing reads, in order, to be sure that the server sorts them.
const beyondMax = 100

func (s *s3) List(ctx context.Context, dir string, within Span) (names []string, err error) {
	options := minio.ListObjectsOptions{Prefix: s.dir(dir)}
	if within.After != "" {
		options.StartAfter = options.Prefix + within.After
	}
	err = s.do(ctx, func(ctx context.Context, client *minio.Core) error {
		previous, sorted, beyond := "", true, 0
		for object := range client.ListObjectsIter(ctx, s.bucket, options) {
			if responseOf(object.Err).Code == minio.NoSuchKey {
				return setupError{errors.New("the server takes a listing for a request of an object")}
			} else if object.Err != nil {
				return object.Err
			}
			name := strings.TrimSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/")
			if within.contains(name) { // some servers ignore StartAfter, or do not sort
				names = append(names, name)
			} else if name > within.After {
				beyond++
			}
			previous, sorted = name, sorted && name > previous
			if sorted && beyond >= beyondMax {
				break
			}
		}
		return endOfListing(ctx)
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

func (s *s3) Delete(ctx context.Context, name string) error {
	err := s.do(ctx, func(ctx context.Context, client *minio.Core) error {
		return client.RemoveObject(ctx, s.bucket, s.key(name), minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) { // Google's server reports it
		return nil
	}
	return err
}
