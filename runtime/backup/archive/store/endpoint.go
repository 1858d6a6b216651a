package store

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const awsEndpoint = "https://s3.amazonaws.com"

// route is one way to address a bucket.
type route struct {
	endpoint url.URL
	lookup   minio.BucketLookupType
	region   string // empty lets minio-go ask AWS
}

// routesTo returns the routes that the flag, the variables and the profile allow, in the order to try them.
func routesTo(bucket, endpointFlag string, p profile) ([]route, error) {
	endpoint, err := endpointOf(endpointFlag, p)
	if err != nil {
		return nil, err
	}
	region := cmp.Or(variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"), p.values["region"]).value
	routeOf := func(endpoint url.URL, lookup minio.BucketLookupType) route {
		if s3utils.IsAmazonEndpoint(endpoint) {
			return route{endpoint, lookup, region}
		}
		return route{endpoint, lookup, cmp.Or(region, "us-east-1")}
	}
	parent, named := endpoint, false
	parent.Host, named = strings.CutPrefix(endpoint.Host, bucket+".")
	usual, virtual := routeOf(endpoint, minio.BucketLookupAuto), routeOf(parent, minio.BucketLookupDNS)

	style := cmp.Or(p.values["s3.addressing_style"], p.values["addressing_style"])
	switch strings.ToLower(style.value) {
	case "path":
		return []route{routeOf(endpoint, minio.BucketLookupPath)}, nil
	case "virtual":
		if net.ParseIP(endpoint.Hostname()) == nil {
			return []route{virtual}, nil
		}
	case "", "auto":
	default:
		return nil, setupError{fmt.Errorf("%s must be auto, path or virtual", style.source)}
	}
	if net.ParseIP(endpoint.Hostname()) != nil || !named && s3utils.IsVirtualHostSupported(endpoint, bucket) {
		return []route{usual}, nil
	}
	// The usual route is first even if the host starts with the bucket's name, which can be a coincidence.
	return []route{usual, virtual}, nil
}

func endpointOf(flag string, p profile) (url.URL, error) {
	s := given(flag, "the archive endpoint")
	if !strings.EqualFold(variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS").value, "true") {
		s = cmp.Or(s, variable("AWS_ENDPOINT_URL_S3"), variable("AWS_ENDPOINT_URL"),
			p.values["s3.endpoint_url"], p.values["endpoint_url"])
	}
	u, err := url.Parse(cmp.Or(s.value, awsEndpoint))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
		u.User != nil || u.RawQuery != "" || strings.Trim(u.Path, "/") != "" {
		return url.URL{}, setupError{fmt.Errorf("%s must be http://host:port or https://host:port", s.source)}
	}
	return *u, nil
}

func caBundle(p profile) setting { return cmp.Or(variable("AWS_CA_BUNDLE"), p.values["ca_bundle"]) }

// caFiles returns the files of additional CAs.
func caFiles(p profile) []setting {
	files := []setting{caBundle(p), variable("SSL_CERT_FILE")}
	return slices.DeleteFunc(files, func(s setting) bool { return s.value == "" })
}
