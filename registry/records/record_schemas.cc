#include "registry/records/record_schemas.h"

namespace pharos::registry {
namespace {

constexpr auto kTaggedAddressFields = FilterFields<TaggedAddress>(
    FilterField<&TaggedAddress::address>("Address"), FilterField<&TaggedAddress::port>("Port"));

constexpr auto kWeightsFields =
    FilterFields<Service>(FilterField<&Service::weight_passing>("Passing"),
                          FilterField<&Service::weight_warning>("Warning"));

constexpr auto kProxyFields = FilterFields<Service>(
    FilterField<&Service::details, &ServiceDetails::proxy_destination>("DestinationServiceName"));
constexpr auto kConnectFields =
    FilterFields<Service>(FilterField<&Service::connect_native>("Native"));

constexpr auto kNodeFields = FilterFields<Node>(
    FilterField<&Node::id>("ID"), FilterField<&Node::name>("Node"),
    FilterField<&Node::address>("Address"), FilterField<&Node::datacenter>("Datacenter"),
    FilterField<&Node::tagged_addresses>("TaggedAddresses"), FilterField<&Node::meta>("Meta"),
    FilterField<&NoPeer<Node>>("PeerName"));

constexpr auto kServiceFields = FilterFields<Service>(
    FilterField<&Service::id>("ID"), FilterField<&Service::name>("Service"),
    FilterField<&Service::tags>("Tags"), FilterField<&Service::meta>("Meta"),
    FilterField<&Service::port>("Port"), FilterField<&Service::address>("Address"),
    FilterField<&Service::details, &ServiceDetails::socket_path>("SocketPath"),
    FilterField<&Service::details, &ServiceDetails::kind>("Kind"),
    FilterField<&Service::enable_tag_override>("EnableTagOverride"),
    FilterRecordMap<&TaggedAddress::name, &Service::details, &ServiceDetails::tagged_addresses>(
        "TaggedAddresses", kTaggedAddressSchema),
    FilterRecord<&Itself<Service>>("Weights", kWeightsSchema),
    FilterRecord<&Itself<Service>>("Proxy", kProxySchema),
    FilterRecord<&Itself<Service>>("Connect", kConnectSchema),
    FilterField<&NoPeer<Service>>("PeerName"));

const Node& NodeOfInstance(const Instance& instance) { return *instance.node; }
const Service& ServiceOfInstance(const Instance& instance) { return *instance.service; }

constexpr auto kInstanceFields =
    FilterFields<Instance>(FilterRecord<&NodeOfInstance>("Node", kNodeSchema),
                           FilterRecord<&ServiceOfInstance>("Service", kServiceSchema));

}  // namespace

constexpr RecordSchema<TaggedAddress> kTaggedAddressSchema(kTaggedAddressFields);
constexpr RecordSchema<Service> kWeightsSchema(kWeightsFields);
constexpr RecordSchema<Service> kProxySchema(kProxyFields);
constexpr RecordSchema<Service> kConnectSchema(kConnectFields);
constexpr RecordSchema<Node> kNodeSchema(kNodeFields);
constexpr RecordSchema<Service> kServiceSchema(kServiceFields);
constexpr RecordSchema<Instance> kInstanceSchema(kInstanceFields);

}  // namespace pharos::registry
