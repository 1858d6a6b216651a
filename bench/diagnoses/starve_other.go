//go:build !linux

package diagnoses

import (
	"context"
	"errors"
)

func starve(context.Context, int) error { return errors.New("starving a member needs Linux") }
