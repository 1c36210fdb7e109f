package clustertest

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// With returns a client for the cluster that uses Endpoints, Alive and EndpointTimeout of config,
// as [cluster.NewClient] does. TLS is not simulated.
func (c *Cluster) With(config cluster.ClientConfig) cluster.Client {
	return configuredClient{Cluster: c, config: config}
}

// Reach implements [cluster.Client]. It sets no field, so all defaults apply.
func (c *Cluster) Reach() (reach cluster.Reach) {
	carry.Set(&reach, carry.Network{InMemory: true})
	return reach
}

type configuredClient struct {
	*Cluster
	config cluster.ClientConfig
}

func (v configuredClient) Reach() cluster.Reach {
	reach := v.Cluster.Reach()
	reach.EndpointTimeout, reach.ClusterID, reach.Alive = v.config.EndpointTimeout, v.config.ClusterID, v.config.Alive
	return reach
}

// at returns t with the client URLs from config.Endpoints, if that is set.
func (v configuredClient) at(t cluster.Target) cluster.Target {
	if v.config.Endpoints != nil && !t.Own() {
		t.Known, t.ClientURLs = nil, v.config.Endpoints(t.Member)
	}
	return t
}

func (v configuredClient) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	targets := make([]cluster.Target, len(from))
	for i, t := range from {
		targets[i] = v.at(t)
	}
	return v.Cluster.List(ctx, targets...)
}

func (v configuredClient) ListAt(ctx context.Context, at cluster.Target) (cluster.List, error) {
	return v.Cluster.ListAt(ctx, v.at(at))
}

func (v configuredClient) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	return v.Cluster.Status(ctx, v.at(at))
}

func (v configuredClient) Read(ctx context.Context, through cluster.Target) (cluster.ReadAnswer, error) {
	if probe.UsesOnlyPeerPort(ctx) {
		return v.Cluster.Read(ctx, through)
	}
	return v.Cluster.Read(ctx, v.at(through))
}

func (v configuredClient) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	return v.Cluster.Metrics(ctx, v.at(at))
}

func (v configuredClient) MayChange(ctx context.Context, via cluster.Target) error {
	return v.Cluster.MayChange(ctx, v.at(via))
}

func (v configuredClient) Add(ctx context.Context, via cluster.Target, peerURLs []string, learner bool) (cluster.Member, error) {
	return v.Cluster.Add(ctx, v.at(via), peerURLs, learner)
}

func (v configuredClient) Promote(ctx context.Context, via cluster.Target, id cluster.ID) error {
	return v.Cluster.Promote(ctx, v.at(via), id)
}

func (v configuredClient) Remove(ctx context.Context, via cluster.Target, id cluster.ID) error {
	return v.Cluster.Remove(ctx, v.at(via), id)
}

func (v configuredClient) Update(ctx context.Context, via cluster.Target, id cluster.ID, peerURLs []string) error {
	return v.Cluster.Update(ctx, v.at(via), id, peerURLs)
}

func (v configuredClient) Disarm(ctx context.Context, via cluster.Target, id cluster.ID) error {
	return v.Cluster.Disarm(ctx, v.at(via), id)
}

func (v configuredClient) MoveLeader(ctx context.Context, leader cluster.Target, to cluster.ID) error {
	return v.Cluster.MoveLeader(ctx, v.at(leader), to)
}

func (v configuredClient) Barrier(ctx context.Context, via cluster.Target) (cluster.List, error) {
	return v.Cluster.Barrier(ctx, v.at(via))
}
