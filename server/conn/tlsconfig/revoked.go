package tlsconfig

import (
	"crypto/tls"
	"net"
	goruntime "runtime"
	"sync"
	"weak"

	"go.uber.org/zap"
)

// session is a connection whose remote certificate has passed a revocation list.
type session struct {
	conn  net.Conn // below TLS
	list  *credential[revocations]
	other remote
}

// sessions holds its entries weakly, so that no listener or dialer has to report a closed connection. The connection's
// own tls.Config keeps the entry alive.
type sessions struct {
	mu      sync.Mutex // guards checked: handshakes and the garbage collector write, the poller reads and writes
	checked map[weak.Pointer[session]]*revocations
}

// closeWhenRevoked changes the configuration of one connection, so that a later version of list can close it.
func (s *sessions) closeWhenRevoked(
	conn net.Conn, cfg *tls.Config, list *credential[revocations], cas *credential[bundle],
) {
	if list == nil {
		return
	}
	verify, entry := cfg.VerifyConnection, &session{conn: conn, list: list}
	cfg.VerifyConnection = func(st tls.ConnectionState) error {
		err := verify(st)
		if err == nil {
			entry.other = remoteOf(st, cas)
			s.add(entry)
		}
		return err
	}
}

func (s *sessions) add(entry *session) {
	key := weak.Make(entry)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checked == nil {
		s.checked = map[weak.Pointer[session]]*revocations{}
	}
	s.checked[key] = nil // the list may have changed during the handshake
	goruntime.AddCleanup(entry, s.remove, key)
}

func (s *sessions) remove(key weak.Pointer[session]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.checked, key)
}

// closeRevoked closes the connections whose certificates are on the lists in force.
func (s *sessions) closeRevoked(log *zap.Logger) {
	s.mu.Lock()
	var revoked []*session
	for key, version := range s.checked {
		entry := key.Value()
		if entry == nil || entry.list.inForce() == version {
			continue
		}
		version = entry.list.inForce()
		s.checked[key] = version
		if version.find(entry.other) != nil {
			revoked = append(revoked, entry)
		}
	}
	s.mu.Unlock()
	for _, entry := range revoked {
		if entry.conn.Close() == nil { // otherwise it was closed already
			log.Warn("closed a connection whose certificate is revoked",
				zap.Stringer("remote-addr", entry.conn.RemoteAddr()),
				zap.Stringer("subject", entry.other.sent[0].Subject))
		}
	}
}
