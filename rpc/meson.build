rpc_lib = static_library('rpc',
  'access.cc',
  'admin_service.cc',
  'discovery_service.cc',
  'errors.cc',
  'health_service.cc',
  'hold_stream.cc',
  'instances.cc',
  'registration_service.cc',
  'server.cc',
  'streams.cc',
  'tls_failures.cc',
  'topic_hub.cc',
  'validate.cc',
  'view.cc',
  'watches.cc',
  'xds_resources.cc',
  'xds_service.cc',
  'xds_session.cc',
  override_options: one_unit,
  include_directories: source_root,
  # gRPC's generated classes hide the synchronous form of each method behind the other, by design.
  cpp_args: '-Wno-overloaded-virtual',
  dependencies: [base, proto, xds_proto, registry, cluster, http, grpc])
rpc = declare_dependency(link_with: rpc_lib,
  dependencies: [base, proto, xds_proto, registry, cluster, http, grpc, grpc_reflection, grpc_channelz])

rpc_test = executable('rpc_test',
  'validate_test.cc',
  'view_test.cc',
  'xds_session_test.cc',
  override_options: one_unit,
  dependencies: [rpc, gtest, gmock])
# One service of 66,000 instances takes most of a minute without optimisation.
test('rpc', rpc_test, protocol: 'gtest', timeout: 120)
