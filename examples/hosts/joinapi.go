package hosts

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A JoinAPI is what a controller offers to those that want to join, as k0s does: they have
// neither certificates nor a way to etcd's client ports, for all members advertise 127.0.0.1.
// The controller's client knows its own member alone; of the others the peer ports tell.
//
// Choose it where a joiner gets no access to etcd. Beside it a [learner.Promoter] gives the
// votes.
type JoinAPI struct {
	Etcd cluster.Client
}

// A Newcomer is who wants to join.
type Newcomer struct{ Name, PeerURL string }

// Ask asks the controller at a URL for what to start etcd with: on the newcomer's machine,
// which then starts it. To ask again is always right.
func (n Newcomer) Ask(ctx context.Context, url string) (start member.StartSpec, err error) {
	body, err := json.Marshal(n)
	if err != nil {
		return start, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return start, err
	}
	answer, err := http.DefaultClient.Do(request) // the host's own, with its token
	if err != nil {
		return start, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(answer.Body)
		return start, fmt.Errorf("%s: %s", answer.Status, why)
	}
	return start, json.NewDecoder(answer.Body).Decode(&start)
}

// statuses tell a joiner whether it is worth asking again.
var statuses = map[member.Retry]int{
	member.RetryAgain:  http.StatusServiceUnavailable,
	member.RetryPerson: http.StatusConflict,
	member.RetryCaller: http.StatusBadRequest,
}

// ServeHTTP adds the newcomer as a learner, and answers with what its server is to be
// started with. While another one holds the slot it waits for as long as the caller does.
func (a JoinAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var who Newcomer
	if err := json.NewDecoder(r.Body).Decode(&who); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	start, err := a.add(r.Context(), who)
	if err != nil {
		http.Error(w, err.Error(), statuses[member.ReasonOf(err).Retry()])
		return
	}
	_ = json.NewEncoder(w).Encode(start) // who is gone asks again, and gets the same
}

func (a JoinAPI) add(ctx context.Context, who Newcomer) (member.StartSpec, error) {
	j, err := learner.NewJoiner(a.Etcd, who.Name, member.Config{Logger: slog.Default()})
	if err != nil {
		return member.StartSpec{}, err
	}
	return j.Add(ctx, who.PeerURL)
}
