package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	awsEndpoint = "https://s3.amazonaws.com"
	// requestTimeout bounds an operation with its retries, or one page of a listing.
	requestTimeout = 30 * time.Second
	attemptsMax    = 4
)

// s3 is a Store in a bucket.
type s3 struct {
	client         *minio.Core
	credentials    *credentials.Credentials
	bucket, prefix string
}

func openS3(l Location) (*s3, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(l.URL, "s3://"), "/")
	if strings.Contains(bucket, ":") && strings.Contains(l.URL, "@") { // a secret key can contain a slash
		return nil, errors.New("the archive URL must not contain keys: see --archive-credentials")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("the archive URL must be s3://bucket/prefix: %w", err)
	}
	endpoint, err := url.Parse(cmp.Or(l.Endpoint, awsEndpoint))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" ||
		endpoint.User != nil || endpoint.RawQuery != "" || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("the archive endpoint must be http://host:port or https://host:port")
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	if region == "" && !s3utils.IsAmazonEndpoint(*endpoint) { // AWS reports a bucket's region; other servers may not
		region = "us-east-1"
	}
	s := &s3{credentials: credentialsOf(l.Credentials), bucket: bucket, prefix: path.Clean("/" + prefix)}
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: s.credentials, Secure: endpoint.Scheme == "https", Region: region, MaxRetries: attemptsMax,
	})
	if err != nil {
		return nil, fmt.Errorf("archive endpoint: %w", err)
	}
	return s, nil
}

// credentialsOf uses exactly one source, so that missing keys never lead to a metadata service.
func credentialsOf(source string) *credentials.Credentials {
	if source == MetadataCredentials {
		return credentials.NewIAM("")
	}
	if source == "" && os.Getenv("AWS_ACCESS_KEY_ID") == "" {
		source = os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	}
	if source != "" {
		return credentials.New(keyFile{&credentials.FileAWSCredentials{Filename: source}})
	}
	return credentials.NewEnvAWS()
}

// keyFile hides the errors of the file's parser, which quote its lines.
type keyFile struct{ credentials.Provider }

func (f keyFile) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := f.Provider.RetrieveWithCredContext(cc)
	if _, unreadable := errors.AsType[*fs.PathError](err); err != nil && !unreadable {
		err = errors.New("the credentials file is malformed, or gives no keys for [default] or AWS_PROFILE")
	}
	if err != nil {
		return keys, setupError{err}
	}
	return keys, nil
}

func (s *s3) key(name string) string { return path.Join(s.prefix, name)[1:] }

// failed makes the next request load the credentials again, in case they were rotated.
func (s *s3) failed(err error) error {
	if err == nil {
		return nil
	}
	defer s.credentials.Expire()
	if r := minio.ToErrorResponse(err); r.StatusCode == http.StatusRequestEntityTooLarge || r.Code == minio.EntityTooLarge {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	if minio.ToErrorResponse(err).StatusCode/100 == 4 && s.anonymous() {
		return fmt.Errorf("%w (no keys were sent: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
			"or --archive-credentials)", err)
	}
	return err
}

// anonymous reports whether requests are sent unsigned.
func (s *s3) anonymous() bool {
	keys, err := s.credentials.GetWithContext(s.client.CredContext())
	return err == nil && keys.SignerType.IsAnonymous()
}

// Put has the server check an MD5 digest, which buckets with Object Lock require.
func (s *s3) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	digest := md5.Sum(data)
	body := bytes.NewReader(bytes.Clone(data)) // net/http may still read it after a failure
	_, err := s.client.PutObject(ctx, s.bucket, s.key(name), body, body.Size(),
		base64.StdEncoding.EncodeToString(digest[:]), "", minio.PutObjectOptions{DisableContentSha256: true})
	return s.failed(err)
}

func (s *s3) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*requestTimeout) // downloads share the link
	defer cancel()
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.key(name), minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, s.failed(err)
	}
	defer func() { _ = body.Close() }() // it was only read
	return readObject(body, info.Size)
}

func (s *s3) Has(ctx context.Context, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := s.client.StatObject(ctx, s.bucket, s.key(name), minio.StatObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return false, nil
	}
	return err == nil, s.failed(err)
}

func (s *s3) List(ctx context.Context, dir string, within Span) (names []string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(requestTimeout, func() { cancel(context.DeadlineExceeded) })
	defer timeout.Stop()
	options := minio.ListObjectsOptions{Prefix: strings.TrimPrefix(s.key(dir)+"/", "/")}
	if within.After != "" {
		options.StartAfter = options.Prefix + within.After
	}
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if object.Err != nil {
			return nil, s.failed(cmp.Or(context.Cause(ctx), object.Err))
		}
		timeout.Reset(requestTimeout)
		name := strings.TrimSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/")
		if within.contains(name) { // some servers ignore StartAfter, or do not sort
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, context.Cause(ctx) // a cancelled listing can end without an error
}

func (s *s3) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.failed(s.client.RemoveObject(ctx, s.bucket, s.key(name), minio.RemoveObjectOptions{}))
}
