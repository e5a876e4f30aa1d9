# Pharos agent configuration. See `man pharos.hcl` for all keys. The other *.hcl and *.json files in
# this directory are also loaded and can define services. To apply a change:
#   pharos validate /etc/pharos.d && systemctl reload-or-restart pharos

data_dir = "/var/lib/pharos"

# A single server, reachable only from this machine.
server           = true
bootstrap_expect = 1
bind_addr        = "127.0.0.1"

# The port on which services register over gRPC.
ports { grpc = 8502 }

# For a three-server cluster, replace the server settings above with these. On a client agent, set
# `server = false` and omit bootstrap_expect. Generate the key with `pharos keygen` and use it on
# every agent. Then run `systemctl restart pharos`.
#server           = true
#bootstrap_expect = 3
#bind_addr        = "{{ GetPrivateIP }}"
#retry_join       = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
#encrypt          = "..."

# Serve DNS for the whole machine and forward external names to the recursors. See also `pharos setup`.
#ports { dns = 53  grpc = 8502 }
#recursors = ["10.0.0.53"]
