// Package keyfile is the only reader of certificates, keys and revocation lists, and decodes the text files that people
// edit. It reads PEM with package pem, and reports what that package skips, so that no file loses a CA unnoticed.
//
// These forms are accepted:
//   - UTF-8, and UTF-16 with a byte order mark, with any line ending
//   - files in one encoding that were concatenated, if each ends in a line break
//   - text between blocks, such as openssl prints, and blocks whose lines are all commented out
//   - intact blocks for another use, such as a key or EC parameters in a certificate file
//   - revocation lists in DER, ahead of any PEM
//
// Anything else is an error that names the file and the line, and quotes no content. If the rest of the file is usable,
// the error is a [SkippedError], and comes with that rest.
package keyfile
