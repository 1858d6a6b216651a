package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/server/access/redact"
	"sluice/server/config"
)

// Why a member cannot found a cluster by a token.
var (
	ErrSizeNotFound = errors.New("discovery: size key not found")
	ErrBadSize      = errors.New("discovery: size key is bad")
	ErrFull         = errors.New("discovery: cluster is full")
	ErrInvalidURL   = errors.New("discovery: invalid peer URL")
	ErrSameName     = errors.New("discovery: two members have the same name")
)

// Error is a discovery that has failed for good.
type Error struct{ Err error }

func (e *Error) Error() string { return fmt.Sprintf("failed to join discovery cluster (%v)", e.Err) }
func (e *Error) Unwrap() error { return e.Err }

const (
	registryRoot = "/_etcd/registry/"
	// retryMin and retryMax bound the pause after a request that the service did not answer. It doubles.
	retryMin = time.Second
	retryMax = 32 * time.Second
)

// Service is the client of a registry: that of etcd.
type Service interface {
	Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error)
	Put(ctx context.Context, key, value string, opts ...clientv3.OpOption) (*clientv3.PutResponse, error)
	Watch(ctx context.Context, key string, opts ...clientv3.OpOption) clientv3.WatchChan
}

// Registry finds the founders of the cluster that a token stands for.
type Registry struct {
	Token          string
	RequestTimeout time.Duration
	// Connect makes the client, which Join closes.
	Connect func(ctx context.Context) (service Service, done func(), err error)
	Logger  *zap.Logger
}

// Join registers the member id, of which self tells name=url,name=url, and returns the founders in the same form
// once there are as many as the registry wants. What the service does not answer is tried again until ctx ends.
// Everything else that fails is an *Error.
func (r *Registry) Join(ctx context.Context, id uint64, self string) (founders string, err error) {
	r.Logger.Info("Bootstrapping cluster using v3 discovery.")
	service, done, err := r.Connect(ctx)
	if err != nil {
		return "", &Error{err}
	}
	defer done()
	j := &join{Registry: r, service: service, self: self, pause: retryMin}
	j.key = j.members() + strconv.FormatUint(id, 16)
	for {
		found, err := j.step(ctx)
		switch {
		case err == nil && found != "":
			r.Logger.Info("discovery joined cluster successfully", zap.String("cluster", found))
			return found, nil
		case ctx.Err() != nil:
			return "", &Error{context.Cause(ctx)}
		case err != nil && final(err):
			r.Logger.Error("discovery failed to join cluster", zap.Error(err))
			return "", &Error{err}
		case err != nil:
			if err := j.back(ctx, err); err != nil {
				return "", &Error{err}
			}
		default:
			j.pause = retryMin
		}
	}
}

// join is one member on its way into a cluster.
type join struct {
	*Registry
	service Service
	key     string // of this member
	self    string // its value
	pause   time.Duration
}

func (j *join) members() string { return registryRoot + j.Token + "/members/" }

// shownKey returns a member's key without the token, which lets anybody join the new cluster.
func shownKey(key string) string { return registryRoot + redact.Hidden + "/members/" + path.Base(key) }

// final says whether trying again is in vain.
func final(err error) bool {
	for _, e := range []error{ErrSizeNotFound, ErrBadSize, ErrFull, ErrInvalidURL, ErrSameName} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// back waits before the service is asked again.
func (j *join) back(ctx context.Context, why error) error {
	j.Logger.Warn("retry connecting to discovery service", zap.Duration("backoff", j.pause), zap.Error(why))
	if !sleep.For(ctx, j.pause) {
		return context.Cause(ctx)
	}
	j.pause = min(2*j.pause, retryMax)
	return nil
}

// step looks at the registry, and does what comes next: it registers this member, waits for the next change, or
// returns the founders. The registry alone is the state, so every step can be repeated.
func (j *join) step(ctx context.Context) (founders string, err error) {
	size, registered, revision, err := j.look(ctx)
	if err != nil {
		return "", err
	}
	switch place := slices.IndexFunc(registered, func(r registration) bool { return r.key == j.key }); {
	case place >= size, place < 0 && len(registered) >= size:
		return "", ErrFull
	case place < 0:
		return "", j.register(ctx)
	case len(registered) >= size:
		return assemble(registered[:size])
	}
	j.Logger.Info("waiting for peers from discovery service",
		zap.Int("clusterSize", size), zap.Int("found-peers", len(registered)))
	return "", j.await(ctx, revision+1)
}

// registration is what the registry holds of one member.
type registration struct {
	key, value string
	created    int64 // revision
}

// look reads how many members the cluster is to have, and who has registered, oldest first.
func (j *join) look(ctx context.Context) (size int, registered []registration, revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, j.RequestTimeout)
	defer cancel()
	resp, err := j.service.Get(ctx, registryRoot+j.Token+"/_config/size")
	if err != nil {
		return 0, nil, 0, err
	}
	if len(resp.Kvs) == 0 {
		return 0, nil, 0, ErrSizeNotFound
	}
	if size, err = strconv.Atoi(string(resp.Kvs[0].Value)); err != nil || size <= 0 {
		return 0, nil, 0, ErrBadSize
	}
	if resp, err = j.service.Get(ctx, j.members(), clientv3.WithPrefix()); err != nil {
		return 0, nil, 0, err
	}
	return size, j.read(resp.Kvs), resp.Header.Revision, nil
}

// read leaves out what is no registration.
func (j *join) read(kvs []*mvccpb.KeyValue) []registration {
	list := make([]registration, 0, len(kvs))
	for _, kv := range kvs {
		if !strings.Contains(string(kv.Value), "=") {
			j.Logger.Warn("invalid peer info returned from discovery service",
				zap.String("memberKey", shownKey(string(kv.Key))), zap.ByteString("memberInfo", kv.Value))
			continue
		}
		list = append(list, registration{string(kv.Key), string(kv.Value), kv.CreateRevision})
	}
	slices.SortFunc(list, func(a, b registration) int { return cmp.Compare(a.created, b.created) })
	return list
}

func (j *join) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, j.RequestTimeout)
	defer cancel()
	if _, err := j.service.Put(ctx, j.key, j.self); err != nil {
		return err
	}
	j.Logger.Info("register member itself successfully",
		zap.String("memberKey", shownKey(j.key)), zap.String("memberInfo", j.self))
	return nil
}

// await returns at the first change from revision on, and when the watch has ended: what there is then shows the
// next look.
func (j *join) await(ctx context.Context, revision int64) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx)) // a member that is cut off sees no change
	defer cancel()
	changes := j.service.Watch(ctx, j.members(), clientv3.WithPrefix(), clientv3.WithRev(revision))
	for c := range changes {
		if err := c.Err(); err != nil {
			return err
		}
		if len(c.Events) > 0 {
			return nil
		}
	}
	return errors.New("the discovery service closed the watch")
}

// assemble makes an initial cluster of what was registered.
//
// A name that two members have is refused, where the reference makes one member of them that nobody is.
func assemble(founders []registration) (string, error) {
	values, owner := make([]string, 0, len(founders)), map[string]string{}
	for _, f := range founders {
		for _, pair := range strings.Split(f.value, ",") {
			name, u, _ := strings.Cut(pair, "=")
			if _, err := config.ParseURLs([]string{u}); err != nil {
				return "", ErrInvalidURL
			}
			if other, ok := owner[name]; ok && other != f.key {
				return "", fmt.Errorf("%w: %q in %s and %s", ErrSameName, name, shownKey(other), shownKey(f.key))
			}
			owner[name] = f.key
		}
		values = append(values, f.value)
	}
	return strings.Join(values, ","), nil
}
