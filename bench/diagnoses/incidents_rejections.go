package diagnoses

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"

	"sluice/bench/launch"
	"sluice/internal/sleep"
	"sluice/tests/testkit/trials"
)

// This file has the incidents in which healthy members turn some clients away.

// The rejected clients make about as many attempts as the load does.
const rejectedClients, rejectedPause = 2, 20 * time.Millisecond

var rejections = []incident{
	{name: "permission is revoked", begin: revokePermission, draw: withUsers(drawRejection("permission denied"))},
	{name: "password has changed", begin: useOldPassword, draw: withUsers(drawRejection("wrong user name or password"))},
	{
		name: "values are too large", configure: withFlags("--max-request-bytes=65536"), begin: putTooMuch,
		draw: drawRejection("request too large"),
	},
	{name: "JSON client reads a compacted revision", begin: readCompacted, draw: drawRejection("revision compacted")},
	{
		name: "client distrusts the certificate", configure: listenWithTLS, begin: distrustCertificate,
		draw: drawRejection("client does not accept the member's certificate"),
	},
}

func drawRejection(reason string) func(*plan, *rand.Rand) {
	return func(p *plan, rng *rand.Rand) {
		p.target = rng.IntN(p.members)
		p.right = []trials.Cause{{Name: trials.Healthy, Mentions: []string{"attempts were rejected (mostly: " + reason}}}
	}
}

func withUsers(draw func(*plan, *rand.Rand)) func(*plan, *rand.Rand) {
	return func(p *plan, rng *rand.Rand) {
		p.auth = true
		draw(p, rng)
	}
}

func revokePermission(ctx context.Context, f *injection) error {
	client, err := f.connect("batch", f.target)
	if err != nil {
		return err
	}
	root, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	f.loop(ctx, rejectedClients, rejectedPause, func(int) error {
		_, err := client.Do(ctx, f.next())
		return err
	})
	_, err = root.UserRevokeRole(ctx, "batch", "root")
	return err
}

func useOldPassword(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	f.loop(ctx, rejectedClients, rejectedPause, func(int) error {
		_, err := client.Authenticate(ctx, "batch", "old "+password)
		return err
	})
	return nil
}

func putTooMuch(ctx context.Context, f *injection) error {
	return f.addWriters(ctx, rejectedClients, 100<<10, rejectedPause)
}

func readCompacted(ctx context.Context, f *injection) error {
	client, err := f.connect("root", f.target)
	if err != nil {
		return err
	}
	_, err = client.Compact(ctx, 3)
	d := f.Members[f.target]
	f.loop(ctx, rejectedClients, rejectedPause, func(int) error {
		return post(ctx, d.Client+"/v3/kv/range", `{"key": "YQ==", "revision": 2}`)
	})
	return err
}

func post(ctx context.Context, url, body string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

// distrustCertificate adds clients that verify the target's self-signed certificate.
func distrustCertificate(ctx context.Context, f *injection) error {
	verifying := credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS12})
	f.loop(ctx, rejectedClients, rejectedPause, func(int) error {
		if err := f.connectAndGet(ctx, verifying); err != nil {
			return errors.New(err.Error()) // without gRPC's code Unavailable, which the journal takes for a member's fault
		}
		return nil
	})
	return nil
}

// probePorts opens and closes connections, as a load balancer's checks do. Those are no attempts of a client.
func probePorts(ctx context.Context, f *injection) error {
	d := f.Members[f.target]
	for _, address := range []string{f.tlsAddress, launch.Address(d), strings.TrimPrefix(d.Peer, "http://")} {
		f.repeat(ctx, func() error {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			return errors.Join(conn.Close(), sleep.OrError(ctx, rejectedPause))
		})
	}
	return nil
}
