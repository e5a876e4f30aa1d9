package pharos

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "pharos.example/pharos.git/client/go/discovery"
)

const (
	releaseTimeout = time.Second
	remoteGraceMin = time.Second // Keeps the instances in DNS while they move back to the first agent.
	// An agent would end the stream on a larger message.
	specBytesMax   = 4 << 20
	outputBytesMax = 1 << 20
)

// RegistrationOptions may be left empty.
type RegistrationOptions struct {
	Agents  Agents
	Grace   time.Duration // How long the instances stay after the connection is lost.
	TTL     time.Duration // How long a restarted agent waits for this program; 0: the agent's default.
	OnError func(error)   // Runs on the registration's goroutine. By default, errors are logged.
}

// Registration keeps instances in DNS until Close or the end of the process. It is safe for
// concurrent use.
type Registration struct {
	failover
	options     RegistrationOptions
	lease       lease
	leaseIDs    map[int]string // By agent.
	oneByOne    map[int]bool   // Agents that refused the instances as a whole.
	stated      string         // The address from the environment.
	container   string
	homeAddress string
	maintenance *pb.MaintenanceState // The last report of any agent.
	requests    chan *pb.HoldRequest // Nil unless there is a stream.
	refused     error
}

// Register starts to register the instances, and returns at once.
func Register(options RegistrationOptions, instances ...InstanceSpec) *Registration {
	r := &Registration{options: options, leaseIDs: map[int]string{}, oneByOne: map[int]bool{},
		maintenance: &pb.MaintenanceState{},
		lease:       lease{wanted: map[string]entry{}, accepted: map[string]*pb.InstanceSpec{}}}
	last := map[string]InstanceSpec{}
	for _, instance := range instances {
		last[instance.key()] = instance
	}
	for _, instance := range instances {
		key, spec := instance.key(), instance.message()
		if instance.ID == "" && instance.siblingKey() != last[key].siblingKey() {
			key = instance.siblingKey()
		}
		r.lease.put(key, entry{spec: spec, health: instance.Health})
		r.lease.accepted[key] = spec
	}
	if r.stated, r.final = serviceAddress(); r.stated == "" {
		r.container = containerID()
	}
	r.start("Registration", options.Agents, options.OnError, r)
	return r
}

// Wait waits until DNS reflects every change so far. It returns the error of a refused change once.
func (r *Registration) Wait(ctx context.Context) error {
	err := r.waitUntil(ctx, func() error {
		if err := r.problem(); err != nil || r.lease.settled() {
			return err
		}
		return errors.New("the agent has not responded yet")
	})
	if err == nil {
		r.update(func() { err, r.refused = r.refused, nil })
	}
	return err
}

// Set adds an instance, or replaces the one with its ID. It returns an error only if the instance
// cannot be sent; a refusal by the agent goes to Wait and OnError.
func (r *Registration) Set(instance InstanceSpec) error {
	spec := instance.message()
	if encoded, err := proto.Marshal(spec); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	} else if len(encoded) > specBytesMax {
		return status.Errorf(codes.InvalidArgument, "the instance has %d bytes; expected at most %d", len(encoded), specBytesMax)
	}
	r.change(func() { r.lease.put(r.lease.keyToReplace(instance), entry{spec: spec, health: instance.Health}) })
	return nil
}

// Remove deregisters one instance.
func (r *Registration) Remove(id string) {
	r.change(func() {
		for _, key := range r.lease.keysOf(id) {
			r.lease.remove(key)
		}
	})
}

// SetHealth reports the health of an instance. It fails if there is no such instance.
func (r *Registration) SetHealth(id string, health Health, output string) (err error) {
	if health < Passing || health > Critical {
		return status.Errorf(codes.InvalidArgument, "the health is %d; expected Passing, Warning or Critical", health)
	}
	if len(output) > outputBytesMax {
		output = output[:outputBytesMax]
	}
	r.change(func() {
		for _, key := range r.lease.keysOf(id) {
			if e, ok := r.lease.wanted[key]; ok {
				r.lease.put(key, entry{e.spec, health, strings.ToValidUTF8(output, "?")})
			} else {
				err = status.Errorf(codes.NotFound, "the registration has no instance %q", id)
			}
		}
	})
	return err
}

// Held returns whether an agent that is in contact with its cluster holds all the instances.
func (r *Registration) Held() bool { return r.Err() == nil }

// Err returns why the instances are not held, or nil.
func (r *Registration) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.problem()
}

// Close deregisters the instances, waiting up to a second for the agent. OnError is not called
// after it returns, and must not call it.
func (r *Registration) Close() {
	var released bool
	r.update(func() {
		if released = r.requests != nil && !r.closing; released {
			r.requests <- &pb.HoldRequest{Request: &pb.HoldRequest_Release{Release: &pb.HoldRelease{}}}
		}
		r.closing = true
	})
	if released {
		select {
		case <-r.done:
		case <-time.After(releaseTimeout):
		}
	}
	r.stop()
}

func (r *Registration) problem() error {
	if err := r.status(); err != nil {
		return err
	}
	return r.lease.incomplete()
}

func (r *Registration) change(apply func()) {
	r.update(func() {
		apply()
		r.sendNext()
	})
}

func (r *Registration) sendNext() {
	if r.requests != nil && !r.closing {
		if request := r.lease.nextRequest(); request != nil {
			r.requests <- request
		}
	}
}

func (r *Registration) openRequest(ctx context.Context, agent int) *pb.HoldRequest {
	grace, address, own := r.options.Grace, r.stated, ""
	if agent != 0 {
		if address == "" {
			address = r.homeAddress
		}
		if address == "" {
			own = localAddress(ctx, r.agents.Addresses[agent])
			address = own
		}
		if grace < remoteGraceMin {
			grace = remoteGraceMin
		}
	}
	open := &pb.HoldOpen{TtlMs: uint32(r.options.TTL.Milliseconds()), GraceMs: uint32(grace.Milliseconds()),
		ReportAgentState: true, Maintenance: r.maintenance, Fallback: agent != 0, HolderAddress: own, ContainerId: r.container}
	if agent == 0 {
		open.HolderAddress = localAddress(ctx, r.agents.Addresses[agent])
		open.MachineAddresses = machineAddresses()
	}
	if !r.oneByOne[agent] {
		open.LeaseId = r.leaseIDs[agent]
	}
	r.update(func() {
		if r.homeAddress == "" {
			r.lease.siblingAddress, r.lease.siblingOrigin = address, address
			if address == "" {
				r.lease.siblingOrigin = open.HolderAddress
			}
		}
		open.Instances = r.lease.open(address, r.oneByOne[agent])
	})
	return &pb.HoldRequest{Request: &pb.HoldRequest_Open{Open: open}}
}

func (r *Registration) follow(ctx context.Context, s *stream, conn *grpc.ClientConn) error {
	call, err := pb.NewRegistrationClient(conn).Hold(ctx)
	if err != nil {
		return err
	}
	requests := make(chan *pb.HoldRequest, 2) // The request in flight, and the release.
	requests <- r.openRequest(ctx, s.agent)
	// DNS has the instances before the response arrives, so Close must release them from now on.
	r.update(func() { r.requests = requests })
	go func() {
		for {
			select {
			case request := <-requests:
				_ = call.Send(request) // Recv returns the error.
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		response, err := call.Recv()
		if err != nil {
			return err
		}
		switch kind := response.Response.(type) {
		case *pb.HoldResponse_AgentState:
			r.setAgentState(s, kind.AgentState)
		case *pb.HoldResponse_Maintenance:
			r.maintenance = kind.Maintenance
			if corrected := kind.Maintenance.NodeAddress; corrected != "" {
				r.homeAddress = corrected
			}
		case *pb.HoldResponse_Opened:
			r.leaseIDs[s.agent], r.oneByOne[s.agent] = kind.Opened.LeaseId, false
			if s.agent == 0 {
				r.homeAddress = kind.Opened.NodeAddress
			}
			r.change(func() {
				if r.lease.siblingAddress == "" {
					r.lease.siblingAddress = kind.Opened.NodeAddress
				}
				r.lease.inFlight = false
				r.establish(s)
			})
		case *pb.HoldResponse_Done:
			r.answer(nil)
		case *pb.HoldResponse_Error:
			err := status.Error(codes.Code(kind.Error.Code), kind.Error.Message)
			if status.Code(err) == codes.Unavailable {
				return err // The next stream repeats the change.
			}
			r.answer(err)
		}
	}
}

func (r *Registration) answer(outcome error) {
	var news error
	r.change(func() {
		if r.closing {
			return
		}
		if news = r.lease.answer(outcome); news != nil && news != r.lease.missing[r.lease.sentKey] {
			r.refused = news
		}
	})
	if news != nil {
		r.onError(news)
	}
}

func (r *Registration) ended(s *stream, cause *status.Status) bool {
	r.requests = nil
	code := cause.Code()
	switch code {
	case codes.InvalidArgument, codes.AlreadyExists, codes.PermissionDenied, codes.ResourceExhausted:
		r.oneByOne[s.agent] = len(r.lease.wanted) > 1 && !s.established
	}
	return code == codes.Aborted || code == codes.InvalidArgument && len(r.leaseIDs) == 0
}

func (r *Registration) tick() {
	r.lease.retryMissing()
	r.sendNext()
}
