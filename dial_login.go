package etcdjoin

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// secondLoginAfter is how long the login of etcd's client runs alone.
const secondLoginAfter = 2 * time.Second

// connectOrDialVoter returns the result of connect, which creates etcd's client. That client logs in at one endpoint,
// so dialVoter takes over if this endpoint is a learner or hangs.
func (c DialConfig) connectOrDialVoter(connect func(context.Context) (*Client, error)) (*Client, error) {
	if !c.logsIn() {
		return connect(context.Background())
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.dialTimeout())
	defer cancel()
	firstCtx, endFirst := context.WithCancel(context.Background()) // after a success, it is the context of etcd's client
	secondCtx, endSecond := context.WithCancel(ctx)
	defer endSecond()
	secondLogin := c.startSecondLogin(secondCtx, endFirst)
	first, err := connect(firstCtx)
	unanswered := classify.IsDeadline(err) || errors.Is(err, rpctypes.ErrTimeout)
	if !unanswered {
		endSecond()
	}
	if second := <-secondLogin; second != nil {
		first.Close()
		return second, nil
	}
	if classify.FromLearner(err) {
		return c.dialVoter(ctx)
	}
	return first, err
}

// startSecondLogin calls dialVoter after a pause, if there are several endpoints. The first login continues until
// onSuccess, because its server may only be slow. The channel gives the client; nil if there is none.
func (c DialConfig) startSecondLogin(ctx context.Context, onSuccess func()) <-chan *Client {
	result := make(chan *Client, 1)
	go func() {
		defer close(result)
		if len(c.Endpoints) == 1 || !pace.Sleep(ctx, min(secondLoginAfter, pace.Half(ctx))) {
			return
		}
		if client, err := c.dialVoter(ctx); err == nil {
			onSuccess()
			result <- client
		}
	}()
	return result
}

// dialVoter logs in through package cluster, which tries all endpoints and skips learners. etcd's client skips
// only learners of 3.6 or later, and only if it has another endpoint.
func (c DialConfig) dialVoter(ctx context.Context) (*Client, error) {
	c.LoginLater = true
	client, err := Dial(c)
	if err != nil {
		return nil, err
	}
	_, err = client.List(ctx, cluster.Target{})
	if err == nil { // some releases return the member list without a login
		err = c.checkPassword(ctx, client)
	}
	onlyLacksRole := errors.Is(err, rpctypes.ErrPermissionDenied)
	if err != nil && !onlyLacksRole {
		client.Close()
		return nil, err
	}
	return client, nil
}

// checkPassword sends a request that needs a login to one endpoint after the other, until a server accepts or denies it.
// It returns an error for a wrong password, or if ctx ends first.
func (c DialConfig) checkPassword(ctx context.Context, client *Client) error {
	var attempts []probe.Attempt[bool]
	for _, endpoint := range c.Endpoints {
		attempts = append(attempts, func(ctx context.Context) (wrong bool, err error) {
			err = client.MayChange(ctx, cluster.Target{Member: cluster.Member{ClientURLs: []string{endpoint}}})
			if classify.WrongPassword(err) || errors.Is(err, rpctypes.ErrPermissionDenied) {
				return classify.WrongPassword(err), nil
			}
			return false, err
		})
	}
	neverFinal := func(error) bool { return false }
	switch wrong, errs := probe.Stagger(ctx, time.Second, neverFinal, attempts...); {
	case wrong:
		return rpctypes.ErrAuthFailed
	case errs != nil:
		return ctx.Err()
	}
	return nil
}
