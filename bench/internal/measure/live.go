package measure

import (
	"context"
	"errors"
)

func openLive(context.Context, *sweepOptions) (subject, error) {
	return nil, errors.New("a sweep cannot be used with --endpoints")
}
