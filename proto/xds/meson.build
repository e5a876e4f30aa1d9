xds_protos = []
foreach name : ['cluster', 'core', 'endpoint', 'http_connection_manager', 'listener', 'route',
                'router']
  xds_protos += custom_target('xds_' + name + '_pb',
    input: name + '.proto',
    output: [name + '.pb.cc', name + '.pb.h'],
    command: [protoc, '--proto_path=@SOURCE_ROOT@', '--cpp_out=@BUILD_ROOT@', '@INPUT@'])
endforeach
xds_ads = custom_target('xds_ads_pb',
  input: 'ads.proto',
  output: ['ads.pb.cc', 'ads.pb.h', 'ads.grpc.pb.cc', 'ads.grpc.pb.h'],
  command: [protoc, '--proto_path=@SOURCE_ROOT@', '--cpp_out=@BUILD_ROOT@',
            '--grpc_out=@BUILD_ROOT@', '--plugin=protoc-gen-grpc=' + grpc_cpp_plugin.full_path(),
            '@INPUT@'])
xds_headers = [xds_ads[1], xds_ads[3]]
foreach target : xds_protos
  xds_headers += target[1]
endforeach
xds_joined = custom_target('xds_joined_pb', input: [xds_protos, xds_ads], output: 'joined.pb.cc',
  command: join_generated, capture: true)
xds_lib = static_library('xds_proto', xds_joined, xds_headers, proto_headers,
  dependencies: [grpc, protobuf], include_directories: source_root, override_options: generated)
xds_proto = declare_dependency(link_with: xds_lib, sources: xds_headers, dependencies: proto)
