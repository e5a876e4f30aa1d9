# Path of the package on the control node.
pharos_package: "{{ playbook_dir }}/files/pharos_0.8.0_{{ pharos_architecture }}.deb"
pharos_architecture: "{{ {'x86_64': 'amd64', 'aarch64': 'arm64'}[ansible_facts['architecture']] }}"
# Directory in which `pharos tls create` and `pharos keygen >gossip.key` were run.
pharos_secrets: "{{ playbook_dir }}/files"
pharos_servers: "{{ groups['pharos_servers'] }}"
pharos_datacenter: dc1
# Whether to point the machine's resolver at the agent.
pharos_resolver: true
pharos_is_server: "{{ inventory_hostname in pharos_servers }}"
# Base name of the certificate and key files.
pharos_certificate: >-
  {{ pharos_datacenter }}-{{ 'server-consul-' ~ pharos_servers.index(inventory_hostname)
  if pharos_is_server else 'client-consul-0' }}
