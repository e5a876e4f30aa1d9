package pharos

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "pharos.example/pharos.git/client/go/discovery"
)

// entry is one version of an instance. Specs are never modified, and are compared by identity.
type entry struct {
	spec   *pb.InstanceSpec
	health Health
	output string
}

// lease knows what the program wants, what the agent has, and which request comes next. It does no
// I/O. The keys are those of InstanceSpec.key and siblingKey.
type lease struct {
	wanted map[string]entry
	held   map[string]entry
	// `open` is refused as a whole, so it lists only versions that were accepted before, or given
	// at the start.
	accepted  map[string]*pb.InstanceSpec
	missing   map[string]error // Accepted instances that the current agent refuses.
	postponed map[string]bool
	address   string // The stated one, or this machine's while the agent is not the first.
	inFlight  bool
	sentKey   string
	sent      entry // Without a spec for a deregistration.
	// For the IDs of siblings: the default address, without which they wait, and the program's own.
	siblingAddress, siblingOrigin string
}

// keysOf returns the key for an ID, and those of its siblings.
func (l *lease) keysOf(id string) []string {
	keys := []string{strings.ToLower(id)}
	prefix := keys[0] + siblingMark
	for key := range l.wanted {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (l *lease) keyToReplace(instance InstanceSpec) string {
	if _, ok := l.wanted[instance.siblingKey()]; ok && instance.ID == "" {
		return instance.siblingKey()
	}
	return instance.key()
}

func (l *lease) put(key string, e entry) {
	l.wanted[key] = e
	delete(l.postponed, key)
}

func (l *lease) remove(key string) {
	delete(l.wanted, key)
	delete(l.accepted, key)
	delete(l.missing, key)
}

func (l *lease) retryMissing() { l.postponed = map[string]bool{} }

// open starts over for a new stream, and returns the instances for its first message.
func (l *lease) open(address string, empty bool) (specs []*pb.InstanceSpec) {
	l.address, l.inFlight = address, true
	l.held, l.missing, l.postponed = map[string]entry{}, map[string]error{}, map[string]bool{}
	if empty {
		return nil
	}
	for key, spec := range l.accepted {
		if l.siblingAddress == "" && strings.Contains(key, siblingMark) {
			continue
		}
		l.held[key] = entry{spec: spec, health: l.wanted[key].health}
		specs = append(specs, l.forAgent(key, l.held[key]))
	}
	return specs
}

// incomplete returns why an accepted instance is not registered at this agent, or nil.
func (l *lease) incomplete() error {
	for _, err := range l.missing {
		return err
	}
	for key := range l.accepted {
		if l.held[key].spec == nil {
			return status.Error(codes.Unavailable, "not all instances are registered yet")
		}
	}
	return nil
}

func (l *lease) settled() bool {
	for key, e := range l.wanted {
		if l.held[key] != e {
			return false
		}
	}
	return !l.inFlight && len(l.held) == len(l.wanted)
}

// nextRequest returns nil if there is nothing to send, or a request is in flight. Maps have a
// random order, so frequent changes to one instance do not starve the others.
func (l *lease) nextRequest() *pb.HoldRequest {
	if l.inFlight {
		return nil
	}
	for key, held := range l.held {
		if e, ok := l.wanted[key]; !ok || !strings.EqualFold(l.id(key, e), l.id(key, held)) {
			l.inFlight, l.sentKey, l.sent = true, key, entry{}
			return &pb.HoldRequest{Request: &pb.HoldRequest_Deregister{Deregister: &pb.HoldDeregister{Id: l.id(key, held)}}}
		}
	}
	for key, e := range l.wanted {
		if l.held[key] == e || l.postponed[key] {
			continue
		}
		l.inFlight, l.sentKey, l.sent = true, key, e
		if l.held[key].spec == e.spec {
			report := &pb.HoldHealth{Id: l.id(key, e), Health: e.health.message(), Output: e.output}
			return &pb.HoldRequest{Request: &pb.HoldRequest_Health{Health: report}}
		}
		l.sent.output = ""
		return &pb.HoldRequest{Request: &pb.HoldRequest_Register{Register: &pb.HoldRegister{Instance: l.forAgent(key, e)}}}
	}
	return nil
}

// answer takes the outcome of the request in flight. It returns the error if that is news to the
// program.
func (l *lease) answer(err error) error {
	key, sent := l.sentKey, l.sent
	l.inFlight = false
	wanted, isWanted := l.wanted[key]
	switch {
	case sent.spec == nil:
		delete(l.held, key)
		if status.Code(err) == codes.NotFound {
			return nil
		}
	case err == nil || l.held[key].spec == sent.spec: // A refused health report is not repeated.
		l.held[key] = sent
		delete(l.missing, key)
		if isWanted {
			l.accepted[key] = sent.spec
		}
	case l.accepted[key] == sent.spec:
		before := l.missing[key]
		l.missing[key], l.postponed[key] = err, true
		if before != nil && before.Error() == err.Error() {
			return nil
		}
	case wanted.spec != sent.spec: // A newer version has replaced it.
	case l.accepted[key] == nil:
		delete(l.wanted, key)
	default:
		// The health that came with the refused version is dropped with it. A later report stays.
		if held, ok := l.held[key]; ok && wanted == sent {
			wanted = held
		}
		wanted.spec = l.accepted[key]
		l.wanted[key] = wanted
	}
	return err
}

func (l *lease) id(key string, e entry) string {
	if e.spec.Id != "" {
		return e.spec.Id
	}
	if strings.Contains(key, siblingMark) {
		// Neither address is unique alone: containers share their host's, and other hosts reuse theirs.
		address, origin := e.spec.Address, ""
		if address == "" {
			address = l.siblingAddress
		}
		if l.siblingOrigin != "" && l.siblingOrigin != address {
			origin = "@" + l.siblingOrigin
		}
		return fmt.Sprintf("%s@%s:%d%s", e.spec.Service, address, e.spec.Port, origin)
	}
	if l.address == "" {
		return e.spec.Service
	}
	// Another machine's agent may have its own instance under the default ID.
	return e.spec.Service + "@" + l.address
}

func (l *lease) forAgent(key string, e entry) *pb.InstanceSpec {
	spec := proto.Clone(e.spec).(*pb.InstanceSpec)
	spec.Id, spec.Health = l.id(key, e), e.health.message()
	if spec.Address == "" {
		spec.Address = l.address
	}
	return spec
}
