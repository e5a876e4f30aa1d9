- name: Deploy a Pharos cluster
  hosts: pharos_servers:pharos_agents
  become: true
  roles:
    - pharos
