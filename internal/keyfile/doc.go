// Package keyfile is the only reader of certificates, keys and revocation lists. Package pem silently skips what it
// does not understand, so a file that looks right in an editor could lose a CA.
//
// These forms are accepted:
//   - byte order marks anywhere, and UTF-16, also for only a part of the file
//   - any line ending, indentation and line length, and blocks with no line break between them
//   - text between blocks, such as openssl prints, and blocks whose lines are all commented out
//   - intact blocks for another use, such as a key or EC parameters in a certificate file
//   - revocation lists in DER
//
// Anything else is an error that names the file and the line, and quotes no content. If the rest of the file is usable,
// the error is a [SkippedError], and comes with that rest.
package keyfile
