package rows

import (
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
		growing("values-large", "put a value of N bytes", 100_000, largePuts),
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

func ordered(order func(i, n int) int) func(*session, int) {
	return func(s *session, n int) {
		s.measure(func() int {
			s.fillAs(n, func(i int) string { return nth(order(i, n)) })
			return n
		})
	}
}

func longKeys(s *session, n int) {
	common, keys := strings.Repeat("k", n), s.scale(2000)
	s.measureAll(shapeClients, keys, 1, func(i int) { s.put(common+nth(loop.Scatter(i, keys)), smallValue) })
}

func hotKey(s *session, n int) { s.measureAll(shapeClients, n, 1, s.writeFirst) }

func largePuts(s *session, n int) {
	value := strings.Repeat("v", n)
	s.measureAll(4, s.scale(150), 1, func(i int) { s.put(nth(i), value) })
}

func wideTxn(s *session, n int) {
	s.measureAll(shapeClients, s.scale(24_000)/n+1, n, func(txn int) {
		var absent []clientv3.Cmp
		var puts []clientv3.Op
		for i := txn * n; i < (txn+1)*n; i++ {
			absent = append(absent, clientv3.Compare(clientv3.Version(nth(i)), "=", 0))
			puts = append(puts, clientv3.OpPut(nth(i), smallValue))
		}
		expect(s.t, "the transaction's success", s.do(clientv3.OpTxn(absent, puts, nil)).Txn().Succeeded, true)
	})
}

// deleteFirst deletes the first n keys, and returns how many existed.
func (s *session) deleteFirst(n int) int64 {
	return s.do(clientv3.OpDelete(nth(0), clientv3.WithRange(nth(n)))).Del().Deleted
}

// repeatOnQueue measures an operation on n deleted keys, which one live key follows.
func (s *session) repeatOnQueue(n int, do func(int)) {
	s.fill(n + 1)
	s.deleteFirst(n)
	s.repeat(shapeClients, do)
}

func firstAfterDeleted(s *session, n int) {
	s.repeatOnQueue(n, s.list(1, nth(n), clientv3.WithLimit(1)))
}

func countDeleted(s *session, n int) { s.repeatOnQueue(n, s.list(1, "", clientv3.WithCountOnly())) }

func deleteDeleted(s *session, n int) {
	s.repeatOnQueue(n, func(int) { expect(s.t, "the number of deleted keys", s.deleteFirst(n), 0) })
}

func firstPage(s *session, n int) {
	s.fill(n)
	s.repeat(shapeClients, s.list(n, nth(0), clientv3.WithLimit(10)))
}

func lastKey(s *session, n int) {
	s.fill(n)
	s.repeat(4, s.list(n, nth(n-1), clientv3.WithLastKey()...))
}

func oldestKey(s *session, n int) {
	s.write(n / 2)
	s.fill(n)
	s.repeat(4, s.list(n, nth(n/2), clientv3.WithFirstCreate()...))
}

// compactOften grows because a compaction hashes every record that it keeps.
func compactOften(s *session, n int) {
	s.fill(n)
	s.repeat(1, func(int) { s.compact(s.put(nth(0), smallValue)) })
}
