package caller

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/stages/apply/auth"
)

// The messages, levels and fields in this file are etcd's, because alerts match on them. Anyone can cause these lines:
// the logger's sampling bounds their number, and text.Clip their size.

const fingerprintBytes = 6

// fingerprint tells tokens apart without revealing them.
func fingerprint(token string) zap.Field {
	sum := sha256.Sum256([]byte(token))
	return zap.String("token-fingerprint", hex.EncodeToString(sum[:fingerprintBytes]))
}

// LogPasswordCheck logs the result of table.CheckPassword if it is a refusal.
func LogPasswordCheck(log *zap.Logger, table *auth.Table, user string, err error) {
	if err == nil || errors.Is(err, auth.ErrNotEnabled) {
		return
	}
	if errors.Is(err, auth.ErrFailed) && table.HasUser(user) {
		log.Info("invalid password", zap.String("user-name", text.Clip(user)))
	}
	log.Warn("invalid authentication was requested", zap.String("user", text.Clip(user)), zap.Error(err))
}

// LogLogin logs a successful login.
func LogLogin(log *zap.Logger, user, token string) {
	log.Debug("authenticated a user", zap.String("user-name", text.Clip(user)), fingerprint(token))
}

// LogInvalidToken logs a token that belongs to nobody.
func LogInvalidToken(log *zap.Logger, token string) {
	log.Warn("invalid auth token", fingerprint(token))
}

// LogIgnoredCertificate logs that a certificate's name does not count for a call of the JSON gateway.
func LogIgnoredCertificate(log *zap.Logger, name string, authRevision uint64) {
	log.Warn("ignoring common name in gRPC-gateway proxy request",
		zap.String("common-name", text.Clip(name)), zap.String("user-name", text.Clip(name)),
		zap.Uint64("revision", authRevision))
}

// LogDenial logs a failed check of a key's permissions, if the caller's identity is outdated or names no user.
func LogDenial(log *zap.Logger, table *auth.Table, who auth.Identity, key []byte, err error) {
	switch {
	case errors.Is(err, auth.ErrOldRevision):
		log.Warn("request auth revision is less than current node auth revision",
			zap.Uint64("current node auth revision", table.Revision()), zap.Uint64("request auth revision", who.Revision),
			zap.String("request key", text.Clip(key)), zap.Error(err))
	case errors.Is(err, auth.ErrPermissionDenied) && !table.HasUser(who.User):
		log.Error("cannot find a user for permission check", zap.String("user-name", text.Clip(who.User)))
	}
}
