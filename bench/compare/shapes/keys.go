package shapes

import (
	"context"
	"errors"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
)

func keyShapes() []shape {
	return []shape{
		constant("keys-rising", "put N keys in rising order, 100 per transaction", 6000, ordered(rising)),
		constant("keys-falling", "the same in falling order, after 64 lower keys", 6000, ordered(falling)),
		constant("keys-random", "the same in random order", 6000, ordered(loop.Scatter)),
		growing("keys-long", "put a key with a shared prefix of N bytes", 1000, longKeys),
		constant("keys-hot", "put one key N times", 1000, hotKey),
		growing("values-large", "put a value of N bytes", 100_000, largeValues),
		constant("txn-wide", "one put in a guarded transaction of N puts", 12, wideTxn),
		constant("deleted-first", "get the first key after N deleted ones", 10_000, firstAfterDeleted),
		constant("deleted-count", "count a range with N deleted keys", 10_000, countDeleted),
		constant("deleted-again", "delete a range of N deleted keys", 10_000, deleteDeleted),
		constant("list-page", "get the first 10 of N keys", 10_000, firstPage),
		constant("list-last", "get the last of N keys", 3000, lastKey),
		growing("list-oldest", "get the oldest of N keys, as a lock does", 1000, oldestKey),
		growing("compact-often", "put a key and compact, among N keys", 2000, compactOften),
	}
}

func rising(i, _ int) int { return i }

// falling begins with 64 keys in rising order, which fill one page of Sluice's index.
func falling(i, n int) int {
	const page = 64
	if i < page {
		return i
	}
	return page + n - 1 - i
}

func ordered(order func(i, n int) int) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) error {
		return s.measure(ctx, func() (int, error) {
			return n, s.fill(ctx, n, func(i int) string { return key(order(i, n)) })
		})
	}
}

func longKeys(ctx context.Context, s *session, n int) error {
	common, keys := strings.Repeat("k", n), scaled(2000, s.factor)
	return s.measureAll(ctx, keys, s.put(func(i int) string { return common + key(loop.Scatter(i, keys)) }))
}

func hotKey(ctx context.Context, s *session, n int) error {
	return s.measureAll(ctx, n, s.put(always(key(0))))
}

func largeValues(ctx context.Context, s *session, n int) error {
	value, puts := strings.Repeat("v", n), scaled(150, s.factor)
	return s.measure(ctx, func() (int, error) {
		return puts, loop.Parallel(ctx, 4, puts, func(ctx context.Context, i int) error {
			_, err := s.Put(ctx, key(i), value)
			return err
		})
	})
}

func wideTxn(ctx context.Context, s *session, n int) error {
	txns := scaled(24_000, s.factor)/n + 1
	return s.measure(ctx, func() (int, error) {
		return txns * n, loop.Parallel(ctx, clients, txns, func(ctx context.Context, t int) error {
			var absent []clientv3.Cmp
			var puts []clientv3.Op
			for i := t * n; i < (t+1)*n; i++ {
				absent = append(absent, clientv3.Compare(clientv3.Version(key(i)), "=", 0))
				puts = append(puts, clientv3.OpPut(key(i), smallValue))
			}
			resp, err := s.Txn(ctx).If(absent...).Then(puts...).Commit()
			if err != nil {
				return err
			}
			return expect("the transaction's success", resp.Succeeded, true)
		})
	})
}

// fillQueue leaves n deleted keys and then one live key, key(n).
func (s *session) fillQueue(ctx context.Context, n int) error {
	if err := s.fill(ctx, n+1, key); err != nil {
		return err
	}
	_, err := s.Delete(ctx, key(0), clientv3.WithRange(key(n)))
	return err
}

// list returns the operation that reads the prefix, and expects this count and first key.
func (s *session) list(count int, first string, opts ...clientv3.OpOption) operation {
	opts = append([]clientv3.OpOption{clientv3.WithPrefix()}, opts...)
	return func(ctx context.Context, _ int) error {
		resp, err := s.Get(ctx, prefix, opts...)
		if err != nil {
			return err
		}
		got := ""
		if len(resp.Kvs) > 0 {
			got = string(resp.Kvs[0].Key)
		}
		return errors.Join(expect("the count", resp.Count, int64(count)), expect("the first key", got, first))
	}
}

func firstAfterDeleted(ctx context.Context, s *session, n int) error {
	if err := s.fillQueue(ctx, n); err != nil {
		return err
	}
	return s.repeat(ctx, clients, s.list(1, key(n), clientv3.WithLimit(1)))
}

func countDeleted(ctx context.Context, s *session, n int) error {
	if err := s.fillQueue(ctx, n); err != nil {
		return err
	}
	return s.repeat(ctx, clients, s.list(1, "", clientv3.WithCountOnly()))
}

func deleteDeleted(ctx context.Context, s *session, n int) error {
	if err := s.fillQueue(ctx, n); err != nil {
		return err
	}
	return s.repeat(ctx, clients, func(ctx context.Context, _ int) error {
		resp, err := s.Delete(ctx, key(0), clientv3.WithRange(key(n)))
		if err != nil {
			return err
		}
		return expect("the number of deleted keys", resp.Deleted, 0)
	})
}

func firstPage(ctx context.Context, s *session, n int) error {
	if err := s.fill(ctx, n, key); err != nil {
		return err
	}
	return s.repeat(ctx, clients, s.list(n, key(0), clientv3.WithLimit(10)))
}

func lastKey(ctx context.Context, s *session, n int) error {
	if err := s.fill(ctx, n, key); err != nil {
		return err
	}
	return s.repeat(ctx, 4, s.list(n, key(n-1), clientv3.WithLastKey()...))
}

func oldestKey(ctx context.Context, s *session, n int) error {
	oldest := key(n / 2)
	if err := s.put(always(oldest))(ctx, 0); err != nil {
		return err
	}
	if err := s.fill(ctx, n, key); err != nil {
		return err
	}
	return s.repeat(ctx, 4, s.list(n, oldest, clientv3.WithFirstCreate()...))
}

// compactOften grows because a compaction hashes every record that it keeps.
func compactOften(ctx context.Context, s *session, n int) error {
	if err := s.fill(ctx, n, key); err != nil {
		return err
	}
	return s.repeat(ctx, 1, func(ctx context.Context, _ int) error {
		resp, err := s.Put(ctx, key(0), smallValue)
		if err == nil {
			_, err = s.Compact(ctx, resp.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err
	})
}
