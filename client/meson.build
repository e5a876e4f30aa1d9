# What programs link that register or find services by gRPC. It takes nothing of the agent but the
# messages, and is installed.
client_lib = static_library('pharos-client',
  'agent_settings.cc',
  'balanced_channel.cc',
  'connection.cc',
  'endpoint_server.cc',
  'registration.cc',
  'watcher.cc',
  proto_headers,
  link_whole: discovery_proto_lib,
  pic: true,
  override_options: one_unit,
  include_directories: source_root,
  # As in rpc: gRPC's generated classes hide methods by design.
  cpp_args: '-Wno-overloaded-virtual',
  dependencies: [grpc, protobuf],
  install: whole)
client = declare_dependency(link_with: client_lib, include_directories: '.',
  dependencies: [grpc, protobuf, threads])
if not whole
  subdir_done()
endif
install_headers('pharos/agents.h', 'pharos/balanced_channel.h', 'pharos/instance.h',
  'pharos/registration.h', 'pharos/watcher.h', subdir: 'pharos')
import('pkgconfig').generate(client_lib,
  name: 'pharos-client',
  filebase: 'pharos-client',
  description: 'Registers and finds services at a Pharos agent',
  requires: ['grpc++', 'protobuf'])
