protoc = find_program('protoc', version: '>= 3.21')
grpc_cpp_plugin = find_program('grpc_cpp_plugin')

# As a subproject, the roots are those of another program; protoc then finds files from its proto_path on.
whole = not meson.is_subproject()
proto_source = whole ? '@SOURCE_ROOT@' : meson.project_source_root()
proto_build = whole ? '@BUILD_ROOT@' : meson.project_build_root()

# Messages alone, and those with services, which gRPC's plugin makes classes for.
protos = []
foreach name : ['catalog', 'dnstap', 'image', 'log', 'rpc_status', 'acl', 'kv']
  protos += custom_target(name + '_pb',
    input: name + '.proto',
    output: [name + '.pb.cc', name + '.pb.h'],
    command: [protoc, '--proto_path=' + proto_source, '--cpp_out=' + proto_build,
              whole ? '@INPUT@' : 'proto/' + name + '.proto'])
endforeach
foreach name : ['discovery', 'health', 'peer', 'dataplane']
  protos += custom_target(name + '_pb',
    input: name + '.proto',
    output: [name + '.pb.cc', name + '.pb.h', name + '.grpc.pb.cc', name + '.grpc.pb.h'],
    command: [protoc, '--proto_path=' + proto_source, '--cpp_out=' + proto_build,
              '--grpc_out=' + proto_build, '--plugin=protoc-gen-grpc=' + grpc_cpp_plugin.full_path(),
              whole ? '@INPUT@' : 'proto/' + name + '.proto'])
endforeach
proto_headers = []
foreach target : protos
  proto_headers += target[1]
  if target.to_list().length() > 2
    proto_headers += target[3]
  endif
endforeach
# Generated code is not ours to warn about.
generated = ['warning_level=0', 'werror=false']
# Apart, for clients that link no more than this.
discovery_proto_lib = static_library('discovery_proto', protos[7], dependencies: [grpc, protobuf], pic: true,
  include_directories: source_root, override_options: generated)
join_generated = [find_program('../scripts/join-generated'), '@INPUT@']
joined = custom_target('joined_pb',
  input: [protos[0], protos[1], protos[2], protos[3], protos[4], protos[5], protos[6], protos[8], protos[9],
          protos[10]],
  output: 'joined.pb.cc', command: join_generated, capture: true)
proto_lib = static_library('proto', joined, proto_headers,
  dependencies: [grpc, protobuf], include_directories: source_root,
  override_options: generated, build_by_default: whole)
# Order: who includes a generated header is compiled after it was made.
proto = declare_dependency(link_with: [proto_lib, discovery_proto_lib], sources: proto_headers,
  include_directories: source_root, dependencies: [protobuf])

if whole
  # Only for the command line.
  import_pb = custom_target('import_pb',
    input: 'import.proto',
    output: ['import.pb.cc', 'import.pb.h'],
    command: [protoc, '--proto_path=' + proto_source, '--cpp_out=' + proto_build, '@INPUT@'])
  import_proto = declare_dependency(sources: import_pb[1],
    link_with: static_library('import_proto', import_pb, dependencies: protobuf,
      include_directories: source_root, override_options: generated))
  takeover_pb = custom_target('takeover_pb',
    input: 'takeover.proto',
    output: ['takeover.pb.cc', 'takeover.pb.h'],
    command: [protoc, '--proto_path=' + proto_source, '--cpp_out=' + proto_build, '@INPUT@'])
  takeover_proto = declare_dependency(sources: takeover_pb[1],
    link_with: static_library('takeover_proto', takeover_pb, dependencies: protobuf,
      include_directories: source_root, override_options: generated))
  # Only for the agent.
  dnssec_pb = custom_target('dnssec_pb',
    input: 'dnssec.proto',
    output: ['dnssec.pb.cc', 'dnssec.pb.h'],
    command: [protoc, '--proto_path=' + proto_source, '--cpp_out=' + proto_build, '@INPUT@'])
  dnssec_proto = declare_dependency(sources: dnssec_pb[1],
    link_with: static_library('dnssec_proto', dnssec_pb, dependencies: protobuf,
      include_directories: source_root, override_options: generated))
  subdir('xds')
endif
