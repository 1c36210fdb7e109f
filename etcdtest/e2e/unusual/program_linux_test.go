package unusual_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const callTimeout = 2 * time.Minute

type request struct {
	Call      call
	Endpoints []string
	Old       cluster.ID // the member to replace or remove; 0 if there is none
	// NewSettings is true from the host's restart on.
	NewSettings bool
}

type response struct {
	Err      string // "" after a success
	Warnings []string
}

// A program is the installer of one host.
type program struct {
	host
	// hooks returns the ready-made hooks for a call. By default, they run etcd as a child process.
	hooks func(call, manifest.Spec) (member.Config, error)
}

// programMain responds once when it is ready, and then to each request. Its arguments are the row, the host's
// number and the number of its boot.
func programMain() {
	log.SetFlags(0)
	r := rowNamed(os.Args[1])
	number, _ := strconv.Atoi(os.Args[2])
	boot, _ := strconv.Atoi(os.Args[3])
	p := &program{host: r.hostAt(number, boot)}
	child := p.process(etcdBinary)
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		return spec.Process(p.configFile(), child), nil
	}
	if r.program != nil {
		if err := r.program(p); err != nil {
			log.Fatal(err)
		}
	}
	requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var next request
	for got := (response{}); responses.Encode(got) == nil && requests.Decode(&next) == nil; {
		got = p.respond(next)
	}
}

func (p *program) configFile() string { return p.dir + "/etcd.yaml" }

func (p *program) process(binary string) *manifest.Process {
	return &manifest.Process{Program: binary, Log: p.etcdLog()}
}

// adjust lets change modify the Config of each call.
func (p *program) adjust(change func(call, *member.Config)) {
	hooks := p.hooks
	p.hooks = func(c call, spec manifest.Spec) (member.Config, error) {
		config, err := hooks(c, spec)
		change(c, &config)
		return config, err
	}
}

func (p *program) respond(r request) (got response) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if r.NewSettings {
		p.spec.Settings["auto-compaction-retention"] = "8h"
	}
	config, err := p.hooks(r.Call, p.spec)
	if err != nil {
		return response{Err: err.Error()}
	}
	began := time.Now()
	config.ReadWithin = 2 * time.Second // the machine may be busy
	config.Observe = func(e member.Event) {
		log.Printf("%5.1fs %s: %s", time.Since(began).Seconds(), e.Kind, e.Text)
		if e.Kind == member.Warned || e.Kind == member.OneWay {
			got.Warnings = append(got.Warnings, e.Text)
		}
	}
	if err := p.perform(ctx, r, config); err != nil {
		got.Err = err.Error()
	}
	return got
}

func (p *program) perform(ctx context.Context, r request, config member.Config) error {
	client, err := etcdjoin.Dial(p.dialConfig(r.Endpoints))
	if err != nil {
		return err
	}
	defer client.Close()
	if r.Call == replaceInPlace {
		config.Rejoin = true // archives the old member's data
	}
	joiner, err := learner.NewJoiner(client, p.name, config)
	if err != nil {
		return err
	}
	switch r.Call {
	case found:
		_, err = manifest.Founding{Name: p.name, PeerURLs: []string{p.peerURL}, Known: client}.Ensure(ctx, config)
	case join, joinAgain, boot:
		_, err = joiner.Join(ctx, p.peerURL)
	case joinAsVoter:
		var voting *member.VotingJoiner
		if voting, err = member.NewVotingJoiner(client, p.name, config); err == nil {
			_, err = voting.Join(ctx, p.peerURL)
		}
	case restart:
		_, err = joiner.Restart(ctx, p.peerURL)
	case replace, replaceInPlace:
		_, err = joiner.Replace(ctx, r.Old, p.peerURL)
	case leave:
		err = member.Leave(ctx, client, r.Old, config)
	default:
		err = fmt.Errorf("unknown call %q", r.Call)
	}
	return err
}

func (p *program) dialConfig(endpoints []string) etcdjoin.DialConfig {
	config := etcdjoin.DialConfig{Endpoints: endpoints}
	if strings.HasPrefix(p.clientURL, "https:") {
		config.ClientTLS = etcdjoin.TLSFiles{TrustedCAFile: callerFiles.CA, CertFile: callerFiles.Cert, KeyFile: callerFiles.Key}
		config.PeerTLS = config.ClientTLS
	}
	return config
}
