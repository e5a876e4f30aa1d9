package pharos

import (
	"context"
	"io"
	"log"
	"math/rand"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	pb "pharos.example/pharos.git/client/go/discovery"
)

const (
	backoffMin        = 50 * time.Millisecond
	backoffMax        = time.Second
	probeInterval     = time.Second
	probeTimeout      = 2 * time.Second
	responseTimeout   = 20 * time.Second // For the first response of a stream.
	avoidAfterRefusal = 5 * time.Second
)

var errClosed = status.Error(codes.Canceled, "closed")

// stream is one attempt at one agent.
type stream struct {
	agent       int // An index into the addresses.
	established bool
	cutOff      bool
	canceledFor error // Why supervise canceled it.
	moveTo      int   // The better agent that supervise found, or -1.
}

// protocol is what Registration and Watcher add to failover.
type protocol interface {
	// follow makes the call and handles its responses until it ends.
	follow(context.Context, *stream, *grpc.ClientConn) error
	// ended returns whether the error is final. It is called with the lock held.
	ended(*stream, *status.Status) bool
	// tick is called about once a second while there is a stream, with the lock held.
	tick()
}

// failover keeps a stream open to the first agent that works.
type failover struct {
	service  string
	agents   Agents
	onError  func(error)
	protocol protocol
	cancel   context.CancelFunc
	done     chan struct{}

	mu         sync.Mutex    // Guards what follows, the streams, and the state of the protocol.
	changed    chan struct{} // Closed and replaced at every change.
	err, final error
	closing    bool
	avoidUntil map[int]time.Time
	random     *rand.Rand // Before Go 1.20, the global source is the same in every process.
}

func (f *failover) start(service string, agents Agents, onError func(error), p protocol) {
	f.service, f.agents, f.onError, f.protocol = "pharos.discovery.v1."+service, agents, onError, p
	f.agents.Addresses = agents.addresses()
	if onError == nil {
		f.onError = func(err error) { log.Printf("%s: %v", f.service, err) }
	}
	f.err = status.Error(codes.Unavailable, "no agent has responded yet")
	f.done, f.changed, f.avoidUntil = make(chan struct{}), make(chan struct{}), map[int]time.Time{}
	f.random = rand.New(rand.NewSource(time.Now().UnixNano()))
	var ctx context.Context
	ctx, f.cancel = context.WithCancel(context.Background())
	go f.run(ctx, f.final)
}

func (f *failover) stop() {
	f.update(func() { f.closing, f.final = true, errClosed })
	f.cancel()
	<-f.done
}

// update runs change with the lock held, and wakes those who wait.
func (f *failover) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	close(f.changed)
	f.changed = make(chan struct{})
}

// waitUntil waits for pending, which runs with the lock held, to return nil.
func (f *failover) waitUntil(ctx context.Context, pending func() error) error {
	for {
		f.mu.Lock()
		final, reason, changed := f.final, pending(), f.changed
		f.mu.Unlock()
		if final != nil || reason == nil {
			return final
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return status.Errorf(status.FromContextError(ctx.Err()).Code(), "%v: %v", ctx.Err(), reason)
		}
	}
}

// status must be called with the lock held.
func (f *failover) status() error {
	if f.final != nil {
		return f.final
	}
	return f.err
}

// establish must be called with the lock held.
func (f *failover) establish(s *stream) {
	if !s.established {
		s.established, f.err = true, nil
	}
}

// jitter returns 75 to 125 percent of d.
func (f *failover) jitter(d time.Duration) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return d*3/4 + time.Duration(f.random.Int63n(int64(d/2)))
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func (f *failover) run(ctx context.Context, misconfiguration error) {
	defer close(f.done)
	if misconfiguration != nil {
		f.onError(misconfiguration)
		return
	}
	agent, backoff := 0, backoffMin
	reported := map[int]string{} // The last failure of each agent.
	refusals := map[int]error{}  // By agent. They explain more than another agent's being down.
	for f.isActive() {
		s, began := &stream{agent: agent, moveTo: -1}, time.Now()
		cause := status.Convert(f.attempt(ctx, s))
		err := status.Errorf(cause.Code(), "%s: %s", f.agents.Addresses[agent], cause.Message())
		if s.established {
			delete(reported, agent)
			refusals = map[int]error{}
		}
		delete(refusals, agent)
		var closing bool
		f.update(func() {
			if !s.established && cause.Code() != codes.Unavailable {
				refusals[agent], f.avoidUntil[agent] = err, time.Now().Add(avoidAfterRefusal)
			}
			f.err, closing = err, f.closing
			for _, refusal := range refusals {
				f.err = refusal
			}
			if f.protocol.ended(s, cause) && f.final == nil {
				f.final = err
			}
		})
		if closing || s.moveTo >= 0 {
			agent = s.moveTo
			continue
		}
		kind := err.Error()
		if cause.Code() == codes.Unavailable {
			kind = "unavailable" // The text of a connection error varies from attempt to attempt.
		}
		if reported[agent] != kind {
			reported[agent] = kind
			f.onError(err)
		}
		if s.established && time.Since(began) > backoffMax {
			backoff = backoffMin
		}
		sleep(ctx, f.jitter(backoff))
		agent = (agent + 1) % len(f.agents.Addresses)
		if backoff *= 2; backoff > backoffMax {
			backoff = backoffMax
		}
	}
}

func (f *failover) isActive() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.final == nil && !f.closing
}

// attempt runs a stream, and returns why it ended.
func (f *failover) attempt(ctx context.Context, s *stream) error {
	ctx, cancel := context.WithCancel(ctx)
	supervised := make(chan struct{})
	go func() {
		f.supervise(ctx, s)
		cancel()
		close(supervised)
	}()
	err := f.agents.call(ctx, f.agents.Addresses[s.agent], func(ctx context.Context, conn *grpc.ClientConn) error {
		return f.protocol.follow(ctx, s, conn)
	})
	cancel()
	<-supervised
	if s.canceledFor != nil {
		return s.canceledFor
	}
	if err == io.EOF {
		return status.Error(codes.Unavailable, "the agent ended the stream")
	}
	return err
}

func (f *failover) setAgentState(s *stream, state *pb.AgentState) {
	var err error
	if state.CutOff {
		err = status.Errorf(codes.Unavailable, "%s: the agent is cut off: %s", f.agents.Addresses[s.agent], state.Reason)
	} else if state.Reason != "" { // The watched datacenter is unreachable. Another agent would not help.
		err = status.Errorf(codes.Unavailable, "%s: %s", f.agents.Addresses[s.agent], state.Reason)
	}
	f.update(func() { s.cutOff, f.err = state.CutOff, err })
	if err != nil {
		f.onError(err)
	}
}

// supervise returns when the stream ends, gets no response, or should move to a better agent.
func (f *failover) supervise(ctx context.Context, s *stream) {
	deadline := time.Now().Add(responseTimeout)
	for s.canceledFor == nil && sleep(ctx, f.jitter(probeInterval)) {
		var before stream
		f.update(func() {
			f.protocol.tick()
			before = *s
		})
		better := f.betterAgent(ctx, before)
		f.update(func() {
			if ctx.Err() != nil || *s != before {
				return
			}
			if s.moveTo = better; better >= 0 {
				s.canceledFor = status.Errorf(codes.Unavailable, "moving to %s", f.agents.Addresses[better])
			} else if !s.established && time.Now().After(deadline) {
				s.canceledFor = status.Errorf(codes.Unavailable, "no response within %v", responseTimeout)
			}
		})
	}
}

// betterAgent returns -1 if there is none.
func (f *failover) betterAgent(ctx context.Context, s stream) int {
	candidates := len(f.agents.Addresses)
	if s.established && !s.cutOff {
		candidates = 1
	} else if candidates > 1 && !s.established && f.isServing(ctx, s.agent) {
		return -1 // It is only slow.
	}
	for agent := 0; agent < candidates; agent++ {
		if agent != s.agent && f.isServing(ctx, agent) {
			return agent
		}
	}
	return -1
}

func (f *failover) isServing(ctx context.Context, agent int) bool {
	f.mu.Lock()
	avoided := time.Now().Before(f.avoidUntil[agent])
	f.mu.Unlock()
	if avoided {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var response *healthpb.HealthCheckResponse
	err := f.agents.call(ctx, f.agents.Addresses[agent], func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		response, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: f.service})
		return err
	})
	return err == nil && response.Status == healthpb.HealthCheckResponse_SERVING
}
