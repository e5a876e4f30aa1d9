#include "http/filter/record_schemas.h"

namespace pharos::http {

using registry::HealthCheck;
using registry::kConnectSchema;
using registry::kProxySchema;
using registry::kTaggedAddressSchema;
using registry::kWeightsSchema;
using registry::Node;
using registry::NoPeer;
using registry::Service;
using registry::ServiceDetails;
using registry::TaggedAddress;

namespace {

std::string_view StatusText(const registry::Health& health) { return HealthName(health); }

constexpr auto kCheckFields = FilterFields<CheckView>(
    FilterField<&CheckView::node>("Node"),
    FilterField<&CheckView::check, &HealthCheck::id>("CheckID"),
    FilterField<&CheckView::check, &HealthCheck::name>("Name"),
    FilterField<&CheckView::check, &HealthCheck::status, &StatusText>("Status"),
    FilterField<&CheckView::check, &HealthCheck::notes>("Notes"),
    FilterField<&CheckView::check, &HealthCheck::output>("Output"),
    FilterField<&CheckView::check, &HealthCheck::service_id>("ServiceID"),
    FilterField<&CheckView::check, &HealthCheck::service_name>("ServiceName"),
    FilterField<&CheckView::service_tags>("ServiceTags"),
    FilterField<&CheckView::check, &HealthCheck::type>("Type"),
    FilterField<&CheckView::check, &HealthCheck::interval>("Interval"),
    FilterField<&CheckView::check, &HealthCheck::timeout>("Timeout"),
    FilterField<&NoPeer<CheckView>>("PeerName"));

using Entry = CatalogServiceView;
constexpr auto kCatalogServiceFields = FilterFields<Entry>(
    FilterField<&Entry::node, &Node::id>("ID"), FilterField<&Entry::node, &Node::name>("Node"),
    FilterField<&Entry::node, &Node::address>("Address"),
    FilterField<&Entry::node, &Node::datacenter>("Datacenter"),
    FilterField<&Entry::node, &Node::tagged_addresses>("TaggedAddresses"),
    FilterField<&Entry::node, &Node::meta>("NodeMeta"),
    FilterField<&Entry::service, &Service::details, &ServiceDetails::kind>("ServiceKind"),
    FilterField<&Entry::service, &Service::id>("ServiceID"),
    FilterField<&Entry::service, &Service::name>("ServiceName"),
    FilterField<&Entry::service, &Service::tags>("ServiceTags"),
    FilterField<&Entry::service, &Service::address>("ServiceAddress"),
    FilterRecordMap<&TaggedAddress::name, &Entry::service, &Service::details,
                    &ServiceDetails::tagged_addresses>("ServiceTaggedAddresses",
                                                       kTaggedAddressSchema),
    FilterRecord<&Entry::service>("ServiceWeights", kWeightsSchema),
    FilterField<&Entry::service, &Service::meta>("ServiceMeta"),
    FilterField<&Entry::service, &Service::port>("ServicePort"),
    FilterField<&Entry::service, &Service::details, &ServiceDetails::socket_path>(
        "ServiceSocketPath"),
    FilterField<&Entry::service, &Service::enable_tag_override>("ServiceEnableTagOverride"),
    FilterRecord<&Entry::service>("ServiceProxy", kProxySchema),
    FilterRecord<&Entry::service>("ServiceConnect", kConnectSchema),
    FilterField<&NoPeer<Entry>>("PeerName"));

constexpr auto kHealthServiceFields = FilterFields<HealthServiceView>(
    FilterRecord<&HealthServiceView::node>("Node", kNodeSchema),
    FilterRecord<&HealthServiceView::service>("Service", kServiceSchema),
    FilterRecordList<&HealthServiceView::checks>("Checks", kCheckSchema));

}  // namespace

constexpr RecordSchema<CheckView> kCheckSchema(kCheckFields);
constexpr RecordSchema<CatalogServiceView> kCatalogServiceSchema(kCatalogServiceFields);
constexpr RecordSchema<HealthServiceView> kHealthServiceSchema(kHealthServiceFields);

}  // namespace pharos::http
