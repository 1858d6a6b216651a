package bootstrap

import (
	"errors"
	"fmt"

	"sluice/stages/persist/wal"
)

// replaceMember is the operator's next step when a member has lost durable state.
const replaceMember = "remove this member from the cluster and add it again with an empty data directory, " +
	"or restore a backup (sluice doctor prints the commands); with --initial-cluster-state=auto and a quorum of other " +
	"members, it is enough to empty both --data-dir and --wal-dir"

// stateError reports durable state that is lost or damaged. Its text ends with the advice to replace the member.
type stateError struct {
	cause  error
	remedy string // what to try before replacing the member, if anything
}

func (e *stateError) Error() string {
	if e.remedy == "" {
		return fmt.Sprintf("%v; %s", e.cause, replaceMember)
	}
	return fmt.Sprintf("%v; %s, or %s", e.cause, e.remedy, replaceMember)
}

func (e *stateError) Unwrap() error { return e.cause }

// WithoutRemedy returns only what is wrong, for a caller that repairs it.
func (e *stateError) WithoutRemedy() error { return e.cause }

// withoutReplacement leaves out the advice to replace the member, for a caller that gives its own.
func (e *stateError) withoutReplacement() error {
	if e.remedy == "" {
		return e.cause
	}
	return fmt.Errorf("%w; %s", e.cause, e.remedy)
}

// withNextStep adds the operator's next step to an error about a damaged log.
func withNextStep(err error) error {
	if damage, ok := errors.AsType[*wal.DamageError](err); ok {
		return &stateError{cause: damage}
	}
	return err
}
