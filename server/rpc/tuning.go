package rpc

import (
	"context"
	"sync/atomic"
	"time"
)

// warnings are published: SetWarnings writes them, every call reads them.
type warnings struct{ unary, apply atomic.Int64 }

// SetWarnings changes how long a unary call, and a read, may take without being logged. Any goroutine.
func (s *Server) SetWarnings(unary, apply time.Duration) {
	s.warnings.unary.Store(int64(unary))
	s.warnings.apply.Store(int64(apply))
}

// WarnUnary is how long a unary call may take without being logged.
func (s *Server) WarnUnary() time.Duration { return time.Duration(s.warnings.unary.Load()) }

// WarnApply is how long a read may take without being logged.
func (s *Server) WarnApply() time.Duration { return time.Duration(s.warnings.apply.Load()) }

// ReadBudget is the bytes of answers that may be made or sent at one time.
func (s *Server) ReadBudget() int64 { return s.budget.Size() }

// ReadBudgetUsed returns the part of the read budget that responses hold now.
func (s *Server) ReadBudgetUsed() int64 {
	free, _, _ := s.budget.Usage()
	return max(s.budget.Size()-free, 0)
}

// SetReadBudget changes the budget, to at least 1. Any goroutine.
func (s *Server) SetReadBudget(bytes int64) { s.budget.Resize(max(bytes, 1)) }

// CheckRootToken returns nil if the token is root's. While authentication is off, everybody is.
func (s *Server) CheckRootToken(ctx context.Context, token string) error {
	table := s.authTable()
	if !table.Enabled() {
		return nil
	}
	who, err := s.resolve(ctx, table, token)
	if err != nil {
		return err
	}
	return table.CheckAdmin(who)
}

// CheckRootPassword returns nil if these are root's name and password. While authentication is off, everybody's are.
func (s *Server) CheckRootPassword(ctx context.Context, name, password string) error {
	if !s.authTable().Enabled() {
		return nil
	}
	if _, err := s.checkPassword(ctx, name, password); err != nil {
		return err
	}
	if err := s.checkLoginsEnabled(name); err != nil {
		return err
	}
	table := s.authTable()
	return table.CheckAdmin(table.Known(name))
}
