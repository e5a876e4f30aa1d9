// Package pharos registers and discovers services through a Pharos agent. Its errors are gRPC
// statuses. The manual is docs/reference/client-libraries.md.
package pharos

import (
	"fmt"
	"strings"

	pb "pharos.example/pharos.git/client/go/discovery"
)

// Health is the state of an instance. DNS omits critical instances.
type Health int

const (
	Passing Health = iota
	Warning
	Critical
)

func (h Health) message() pb.Health { return pb.Health_HEALTH_PASSING + pb.Health(h) }

// InstanceSpec is what a program registers. proto/discovery.proto has the limits of each field.
type InstanceSpec struct {
	Service       string
	ID            string // Default: the service's name.
	Port          int
	Address       string // Default: PHAROS_SERVICE_ADDRESS, else this machine's.
	Tags          []string
	Meta          map[string]string
	Weight        int // Default: 1.
	WarningWeight int // Default: 1, unless Weight is set.
	Region, Zone  string
	Health        Health
}

// Instance is what a program discovers. Tags and Meta are shared; do not modify them.
type Instance struct {
	Service, ID      string
	Node, Datacenter string
	Address          string
	Port             int
	Tags             []string
	Meta             map[string]string
	Weight           int // For its current health.
	Region, Zone     string
	Health           Health
}

// key is the ID in lower case, because agents ignore its case.
func (s InstanceSpec) key() string {
	if s.ID == "" {
		return strings.ToLower(s.Service)
	}
	return strings.ToLower(s.ID)
}

// siblingMark is in the keys of siblings, and in no valid ID. A sibling is an initial instance whose
// default ID went to a later one with another address or port.
const siblingMark = "\x00"

func (s InstanceSpec) siblingKey() string {
	return fmt.Sprintf("%s%s%s:%d", s.key(), siblingMark, strings.ToLower(s.Address), s.Port)
}

func (s InstanceSpec) message() *pb.InstanceSpec {
	spec := &pb.InstanceSpec{Id: s.ID, Service: s.Service, Port: uint32(s.Port), Address: s.Address,
		Tags: append([]string(nil), s.Tags...), Meta: map[string]string{}}
	for key, value := range s.Meta {
		spec.Meta[key] = value
	}
	if s.Weight != 0 {
		spec.Weights = &pb.Weights{Passing: uint32(s.Weight), Warning: uint32(s.WarningWeight)}
	} else if s.WarningWeight != 0 {
		spec.Weights = &pb.Weights{Passing: 1, Warning: uint32(s.WarningWeight)}
	}
	if s.Region != "" || s.Zone != "" {
		spec.Locality = &pb.Locality{Region: s.Region, Zone: s.Zone}
	}
	return spec
}

func instanceOf(m *pb.Instance) Instance {
	return Instance{Service: m.Service, ID: m.Id, Node: m.Node, Datacenter: m.Datacenter,
		Address: m.Address, Port: int(m.Port), Tags: m.Tags, Meta: m.Meta, Weight: int(m.Weight),
		Region: m.Locality.GetRegion(), Zone: m.Locality.GetZone(),
		Health: Health(m.Health - pb.Health_HEALTH_PASSING)}
}
