package report

import "time"

// Features is what a member reports about its configuration and its optional features.
type Features struct {
	Quotas      []PrefixQuota   `json:"quotas,omitempty"`
	Shared      []SharedSetting `json:"shared,omitempty"`
	Credentials []Credential    `json:"credentials,omitempty"`
	// Protections lists which of auto-join, auto-repair, auto-defrag, backups and archive are on.
	Protections []string `json:"protections,omitempty"`
	// Traces continues the member's name with the share of its traces that it has exported recently.
	Traces string `json:"traces,omitempty"`
	// PeerURLMismatch describes stored peer URLs at which the member does not listen.
	PeerURLMismatch string `json:"peer_url_mismatch,omitempty"`
	ExportFailing   bool   `json:"export_failing,omitempty"` // the latest export of spans has failed, recently
	LogDropping     bool   `json:"log_dropping,omitempty"`   // log lines were dropped recently
	Refusing        string `json:"refusing,omitempty"`       // why the member refuses calls, such as "out of space"
	Stopping        bool   `json:"stopping,omitempty"`       // it finishes its calls, and then exits
}

// SharedSetting is a setting that must be the same on all members.
type SharedSetting struct {
	Name     string `json:"name"`
	Checksum uint32 `json:"checksum"` // 0 for an empty value
}

// PrefixQuota is the use of one prefix quota on one member.
type PrefixQuota struct {
	Rule     int    `json:"rule"`             // its position in admission-shares, from 1
	Prefix   string `json:"prefix,omitempty"` // only where key names may be shown
	Keys     int64  `json:"keys"`
	KeysMax  int64  `json:"keys_max"` // 0 for no limit
	Bytes    int64  `json:"bytes"`
	BytesMax int64  `json:"bytes_max"` // likewise
	WarnOnly bool   `json:"warn_only,omitempty"`
	Exceeded bool   `json:"exceeded,omitempty"` // by a recent write through this member
}

// Credential is the state of a certificate, CA, revocation list or key file.
type Credential struct {
	File    string    `json:"file"`
	Subject string    `json:"subject,omitempty"` // of the certificate that expires at Until, if the file has several
	Failing bool      `json:"failing,omitempty"` // the file's content is not in force, or not all of it
	Partial bool      `json:"partial,omitempty"` // the content is in force, except for unusable parts
	Until   time.Time `json:"until,omitzero"`
	// Left and Lifetime are in seconds, by the member's clock. Both are 0 if the credential does not expire.
	Left     float64 `json:"left_s,omitempty"`
	Lifetime float64 `json:"lifetime_s,omitempty"`
}
