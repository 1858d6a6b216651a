package serving

import (
	"context"
	"crypto/sha256"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"sluice/server/conn/clientconn"
)

const (
	// A first login outlasts one reconnection through a balancer, and fits etcdctl's dial timeout of 2 s. New clients
	// on one host look alike, but one that is served by mistake replaces the token as soon as it needs to.
	firstLoginWait     = 500 * time.Millisecond
	firstLoginAttempts = 2
	// A later login may precede a watch, which a local token would fail. It outlasts the second in which successive
	// JWTs are equal, and fits the client's 100 attempts at intervals of 25 ms.
	laterLoginWait     = 1500 * time.Millisecond
	laterLoginAttempts = 10
	// lastChanceTime is the end of a login's timeout, in which another wait and password check may not fit.
	lastChanceTime = 2 * firstLoginWait
	// loginGapMax separates two attempts at one login. It allows for a reconnection.
	loginGapMax     = 2 * time.Second
	loginClientsMax = 1024
)

// loginRetries finds the clients that can log in nowhere else, such as etcdctl when it inspects this member. Only they
// should get a token that is valid only here. etcd's Go client sends its previous token with each login, so one that
// keeps coming back with the same token has reached no other member.
type loginRetries struct {
	mu      sync.Mutex
	clients map[[sha256.Size]byte]loginAttempts // by host and token
}

type loginAttempts struct {
	first, last time.Time
	count       int
}

// lastResort records an attempt to log in, and reports whether its client has no alternative to this member.
func (l *loginRetries) lastResort(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	if len(md[rpctypes.MetadataClientAPIVersionKey]) == 0 {
		return true // it does not retry, and the transport has not been able to divert it
	}
	var host string
	if conn := clientconn.FromContext(ctx); conn != nil {
		host, _, _ = net.SplitHostPort(conn.Remote()) // empty for a Unix socket
	}
	token := strings.Join(md[rpctypes.TokenFieldNameGRPC], " ")
	wait, attempts := laterLoginWait, laterLoginAttempts
	if token == "" {
		wait, attempts = firstLoginWait, firstLoginAttempts
		if LastChance(ctx) { // concurrent clients on one host cannot all wait in turn
			wait = 0
		}
	}
	key, now := sha256.Sum256([]byte(host+" "+token)), time.Now()

	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.clients[key]
	if now.Sub(a.last) > loginGapMax {
		a = loginAttempts{first: now}
	}
	a.last, a.count = now, a.count+1
	if a.count >= attempts && now.Sub(a.first) >= wait {
		delete(l.clients, key)
		return true
	}
	l.makeRoom(now)
	l.clients[key] = a
	return false
}

// LastChance reports whether a login would probably time out if it were refused again.
func LastChance(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < lastChanceTime
}

// makeRoom first forgets the clients that have not come back. mu is held.
func (l *loginRetries) makeRoom(now time.Time) {
	if len(l.clients) >= loginClientsMax {
		maps.DeleteFunc(l.clients, func(_ [sha256.Size]byte, a loginAttempts) bool {
			return a.count == 1 || now.Sub(a.last) > loginGapMax
		})
	}
	if l.clients == nil || len(l.clients) >= loginClientsMax {
		l.clients = map[[sha256.Size]byte]loginAttempts{}
	}
}
