package repair

import "time"

// Delays in election timeouts. Each doubles with every failure, up to its maximum.
const (
	// retryElectionsMax limits the delay between two searches for a donor, which starts at one election timeout.
	retryElectionsMax = 32
	// A member that has given up a repair runs for this long before it restarts for the next one.
	postponeElections    = 60
	postponeElectionsMax = 16 * postponeElections
)

// backoff returns the delay after the given number of consecutive failures.
func backoff(first, limit time.Duration, failures int) time.Duration {
	delay := first
	for ; failures > 1 && delay > 0 && delay < limit; failures-- {
		delay *= 2
	}
	return min(delay, limit)
}

func retryDelay(election time.Duration, failures int) time.Duration {
	return backoff(election, retryElectionsMax*election, failures)
}

func postponement(election time.Duration, failedRepairs int) time.Duration {
	return backoff(postponeElections*election, postponeElectionsMax*election, failedRepairs)
}
