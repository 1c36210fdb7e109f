package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

func (a *app) interactive() bool { return isTerminal(a.stdin) && isTerminal(a.stderr) }

// confirmRemoval returns a MayRemove hook that requires the user's confirmation if a removal lowers the
// number of tolerated failures below accepted. Adding or promoting a learner never lowers that number.
func (a *app) confirmRemoval(accepted int) func(context.Context, cluster.Member) error {
	return func(ctx context.Context, m cluster.Member) error {
		if a.yes || m.Learner {
			return nil
		}
		s, err := a.look(ctx)
		if err != nil {
			return err
		}
		f := cluster.Foresee(s, cluster.ToRemove, m)
		if _, listed := s.ByID(m.ID); !listed || f.Voters == 1 || f.MarginAfter >= min(accepted, f.Margin) {
			return nil // the library refuses to remove the only voter
		}
		if !f.Safe() {
			return f.Err()
		}
		effect := fmt.Sprintf("removing %s lowers the tolerated failures from %d to %d", m, f.Margin, f.MarginAfter)
		if !a.interactive() {
			return usagef("%s. Member not removed. Next: pass --yes to accept that", effect)
		}
		answer, err := a.ask(ctx, effect+". Continue? [y/N] ", func() ([]byte, error) {
			return bufio.NewReader(a.stdin).ReadBytes('\n')
		})
		if answer = strings.ToLower(strings.TrimSpace(answer)); err != nil || answer != "y" && answer != "yes" {
			return exitError{fmt.Errorf("the removal of %s was not confirmed", m), exitOperator}
		}
		accepted = f.MarginAfter
		return nil
	}
}

func (a *app) askPassword(ctx context.Context) (string, error) {
	fd := int(a.stdin.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	defer fmt.Fprintln(a.stderr)
	defer term.Restore(fd, state) //nolint:errcheck // turns the echo on again after Ctrl-C
	return a.ask(ctx, "Password: ", func() ([]byte, error) { return term.ReadPassword(fd) })
}

// ask prints a question and waits until read returns or ctx ends.
func (a *app) ask(ctx context.Context, question string, read func() ([]byte, error)) (string, error) {
	a.out.log(question)
	var answer []byte
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return string(answer), err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
