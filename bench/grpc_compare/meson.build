etcd_pb = custom_target('etcd_pb',
  input: 'etcd.proto',
  output: ['etcd.pb.cc', 'etcd.pb.h', 'etcd.grpc.pb.cc', 'etcd.grpc.pb.h'],
  command: [protoc, '--proto_path=@SOURCE_ROOT@', '--cpp_out=@BUILD_ROOT@',
            '--grpc_out=@BUILD_ROOT@', '--plugin=protoc-gen-grpc=' + grpc_cpp_plugin.full_path(),
            '@INPUT@'])
etcd_proto_lib = static_library('etcd_proto', etcd_pb, dependencies: [grpc, protobuf],
  include_directories: source_root, override_options: generated)
executable('grpc_compare', 'grpc_compare.cc', etcd_pb[1], etcd_pb[3],
  cpp_args: '-Wno-overloaded-virtual', link_with: etcd_proto_lib,
  dependencies: [proto, base, grpc, threads])
