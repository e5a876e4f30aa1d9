executable('followers', 'follower.cc', 'followers.cc', cpp_args: '-Wno-overloaded-virtual',
  dependencies: [cluster, grpc, threads])
