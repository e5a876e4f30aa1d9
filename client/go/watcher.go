package pharos

import (
	"context"
	"reflect"
	"sort"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "pharos.example/pharos.git/client/go/discovery"
)

// WatcherOptions may be left empty. The callbacks run on the watcher's goroutine.
type WatcherOptions struct {
	Agents      Agents
	Tags        []string // An instance must have all of them.
	Filter      string   // An expression as in the HTTP API.
	Datacenter  string
	OnlyPassing bool
	OnChange    func([]Instance) // Receives the first list and each different one.
	OnError     func(error)      // By default, errors are logged.
}

type instanceKey struct{ node, id string }

// Watcher keeps a list of a service's healthy instances, also while no agent responds. It is safe
// for concurrent use.
type Watcher struct {
	failover
	onChange     func([]Instance)
	selector     *pb.Selector
	index, epoch uint64
	known        map[instanceKey]Instance
	list         []Instance // Nil until the first one arrives. Replaced, never modified.
}

// Watch starts to follow a service, and returns at once.
func Watch(service string, options WatcherOptions) *Watcher {
	w := &Watcher{onChange: options.OnChange, known: map[instanceKey]Instance{}, selector: &pb.Selector{
		Service: service, Tags: append([]string(nil), options.Tags...), Filter: options.Filter, Datacenter: options.Datacenter}}
	if options.OnlyPassing {
		w.selector.Include = pb.Include_INCLUDE_PASSING
	}
	w.start("Discovery", options.Agents, options.OnError, w)
	return w
}

// Wait returns the instances once they are known.
func (w *Watcher) Wait(ctx context.Context) ([]Instance, error) {
	err := w.waitUntil(ctx, func() error {
		if w.list == nil {
			return w.status()
		}
		return nil
	})
	return w.Instances(), err
}

// Instances returns the list, sorted by node and ID. It is empty until the first one arrives.
func (w *Watcher) Instances() []Instance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Instance(nil), w.list...)
}

// Stale is true until the first list arrives, while disconnected, and while the agent is cut off.
func (w *Watcher) Stale() bool { return w.Err() != nil }

// Err returns why the list is stale, or nil.
func (w *Watcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status()
}

// Close ends the watch. No callback runs after it returns, and callbacks must not call it.
func (w *Watcher) Close() { w.stop() }

func (w *Watcher) follow(ctx context.Context, s *stream, conn *grpc.ClientConn) error {
	call, err := pb.NewDiscoveryClient(conn).Watch(ctx, &pb.WatchRequest{
		Selector: w.selector, ResumeIndex: w.index, ResumeEpoch: w.epoch, ReportAgentState: true})
	if err != nil {
		return err
	}
	var parts []*pb.WatchResponse // Of a change whose last message has yet to arrive.
	for {
		response, err := call.Recv()
		if err != nil {
			return err
		}
		if response.AgentState != nil {
			w.setAgentState(s, response.AgentState)
		} else if parts = append(parts, response); !response.More {
			w.apply(s, parts)
			parts = nil
		}
	}
}

func (w *Watcher) apply(s *stream, parts []*pb.WatchResponse) {
	for _, part := range parts {
		if part.Full {
			w.known = map[instanceKey]Instance{}
		}
		for _, key := range part.Removed {
			delete(w.known, instanceKey{key.Node, key.Id})
		}
		for _, changed := range part.Changed {
			w.known[instanceKey{changed.Node, changed.Id}] = instanceOf(changed)
		}
		w.index, w.epoch = part.Index, part.Epoch
	}
	list := make([]Instance, 0, len(w.known))
	for _, instance := range w.known {
		list = append(list, instance)
	}
	sort.Slice(list, func(i, j int) bool {
		return list[i].Node < list[j].Node || list[i].Node == list[j].Node && list[i].ID < list[j].ID
	})
	differs := !reflect.DeepEqual(list, w.list)
	w.update(func() {
		w.list = list
		w.establish(s)
	})
	if differs && w.onChange != nil {
		w.onChange(w.Instances())
	}
}

func (w *Watcher) ended(_ *stream, cause *status.Status) bool {
	return cause.Code() == codes.InvalidArgument && w.list == nil
}

func (w *Watcher) tick() {}
