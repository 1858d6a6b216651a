// Package archive tests the continuous archive with real members and a real S3 server. Its tests are in the long form.
package archive
