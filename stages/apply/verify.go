package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"sluice/internal/changed"
	"sluice/stages/apply/alarms"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/lease"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
)

// bytesPerView is how much verifyImage checks before it takes a new view.
const bytesPerView = 256 << 20

// verifyImage decodes every bucket of a snapshot, so that damage stops this member and not the receiver or a later
// restore. It also compares the records up to revision with the index, so that a changed key or value reaches neither a
// backup nor another member. It reads only r: a view's own reader may wait for a remap, which waits for r.
func (s *Stage) verifyImage(ctx context.Context, r backend.Reader, revision int64, generation int) error {
	if err := s.verifyImageTables(r, generation); err != nil {
		return err
	}
	acquire := func() (*mvcc.View, func()) {
		view := s.View()
		return view.KV, view.Release
	}
	with := mvcc.Comparison{Last: revision, BytesPerView: bytesPerView, Acquire: acquire}
	difference, err := mvcc.VerifyAndCompare(ctx, r, with)
	if difference != nil && s.replaced(generation) {
		return cmp.Or(err, errReplaced)
	}
	if difference != nil && !errors.Is(difference, mvcc.ErrEnded) {
		s.audit(generation, difference)
	}
	return cmp.Or(err, difference)
}

// verifyTables decodes every bucket but key.
func verifyTables(r backend.Reader) (err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	_, membersErr := members.Load(r, discardWrites{}, 0, 0)
	_, leaseErr := lease.Load(r, discardWrites{}, 0)
	_, authErr := auth.Load(r, discardWrites{}, nil)
	_, alarmErr := alarms.Load(r, discardWrites{})
	return backend.Report(r, cmp.Or(membersErr, leaseErr, authErr, alarmErr, checkTables(r)))
}

// verifyImageTables is verifyTables for a snapshot. It also compares the users, roles and leases with their stored sum.
func (s *Stage) verifyImageTables(r backend.Reader, generation int) (err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	if err := verifyTables(r); err != nil || !backend.TablesDiffer(r) {
		return err
	}
	s.audit(generation, changed.ErrSum)
	return changed.ErrSum
}

var errReplaced = errors.New("a snapshot from the leader has replaced the database; try again")

// replaced reports whether the file may belong to a later generation. An install replaces it long before the view.
func (s *Stage) replaced(generation int) bool { return int64(generation) != s.installsBegun.Load() }

// audit reports a difference between the database and the state in memory, or nil once a snapshot has replaced both.
// Changed values have been reported already. A result is void if a snapshot has replaced that generation of the state.
func (s *Stage) audit(generation int, difference error) {
	switch auditor, ok := s.cfg.Store.Changed.(changed.Auditor); {
	case !ok || s.replaced(generation) || errors.Is(difference, changed.Err):
	case difference != nil:
		auditor.Differs(difference)
	default:
		auditor.Matches()
	}
}

type discardWrites struct{}

func (discardWrites) Put(backend.Bucket, []byte, []byte) {}
func (discardWrites) Delete(backend.Bucket, []byte)      {}

// checkTables finds damage outside bucket key that still decodes.
func checkTables(r backend.Reader) error {
	return cmp.Or(
		checkKeyNames(r, backend.Meta,
			"confState", "consistent_index", "finishedCompactRev", "scheduledCompactRev", "storageVersion", "term"),
		checkKeyNames(r, backend.Auth, "authEnabled", "authRevision"),
		checkKeyNames(r, backend.Cluster, "clusterVersion", "downgrade"),
		checkBucket(r, backend.Auth, checkAuthFlag),
		checkBucket(r, backend.AuthUsers, checkUser),
		checkBucket(r, backend.AuthRoles, checkRole),
		checkBucket(r, backend.Lease, checkLease),
	)
}

func checkBucket(r backend.Reader, b backend.Bucket, check func(key, value []byte) error) (err error) {
	r.Scan(b, nil, nil, func(key, value []byte) bool {
		if err = check(key, value); err != nil {
			err = fmt.Errorf("read bucket %s, key %.64q: %w", b, key, err)
		}
		return err == nil
	})
	return err
}

// checkKeyNames refuses a key that differs from a known name in exactly one byte. Other unknown keys pass, as in etcd.
func checkKeyNames(r backend.Reader, b backend.Bucket, names ...string) error {
	return checkBucket(r, b, func(key, _ []byte) error {
		if i := slices.IndexFunc(names, func(name string) bool { return differInOneByte(key, name) }); i >= 0 {
			return fmt.Errorf("expected the name %q", names[i])
		}
		return nil
	})
}

func differInOneByte(a []byte, b string) bool {
	differences := 0
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			differences++
		}
	}
	return len(a) == len(b) && differences == 1
}

func checkAuthFlag(key, value []byte) error {
	if string(key) == "authEnabled" && (len(value) != 1 || value[0] > 1) {
		return fmt.Errorf("value is %.8x, want 00 or 01", value)
	}
	return nil
}

var errUnknownField = errors.New("value has an unknown field")

func checkUser(key, value []byte) error { return checkNamed(key, value, &authpb.User{}) }
func checkRole(key, value []byte) error { return checkNamed(key, value, &authpb.Role{}) }

type namedMessage interface {
	proto.Message
	GetName() []byte
}

// checkNamed checks a user or role. Nested messages come from clients and may have unknown fields.
func checkNamed(key, value []byte, m namedMessage) error {
	switch err := proto.Unmarshal(value, m); {
	case err != nil:
		return err
	case !bytes.Equal(m.GetName(), key):
		return errors.New("name in the value does not match the key")
	case len(m.ProtoReflect().GetUnknown()) > 0:
		return errUnknownField
	}
	return nil
}

// checkLease accepts only the integer fields ID, TTL and remaining TTL, in that order.
func checkLease(_, value []byte) error {
	const fields = 3
	for last := protowire.Number(0); len(value) > 0; {
		number, kind, size := protowire.ConsumeField(value)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if number <= last || number > fields || kind != protowire.VarintType {
			return errUnknownField
		}
		last, value = number, value[size:]
	}
	return nil
}
