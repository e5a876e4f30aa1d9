- name: Copy the package
  ansible.builtin.copy:
    src: "{{ pharos_package }}"
    dest: /var/cache/pharos.deb
    mode: "0644"

- name: Install the package
  ansible.builtin.apt:
    deb: /var/cache/pharos.deb

- name: Copy the certificates
  ansible.builtin.copy:
    src: "{{ pharos_secrets }}/{{ item.from }}"
    dest: "/etc/pharos.d/{{ item.to }}"
    owner: root
    group: pharos
    mode: "0640"
  loop:
    - {from: "{{ pharos_certificate }}.pem", to: agent.pem}
    - {from: "{{ pharos_certificate }}-key.pem", to: agent-key.pem}
    - {from: consul-agent-ca.pem, to: ca.pem}
  notify: Restart pharos

- name: Write the configuration
  ansible.builtin.template:
    src: pharos.hcl.j2
    dest: /etc/pharos.d/pharos.hcl
    owner: root
    group: pharos
    mode: "0640"
    validate: pharos validate -config-format=hcl %s
  notify: Restart pharos

- name: Start the agent
  ansible.builtin.systemd:
    name: pharos
    state: started
    enabled: true

- name: Restart the agent if anything changed
  ansible.builtin.meta: flush_handlers

- name: Point the resolver at the agent
  ansible.builtin.command: pharos setup -yes
  register: pharos_setup
  changed_when: "'already' not in pharos_setup.stdout"
  # Succeeds once a majority of the servers are running.
  until: pharos_setup.rc == 0
  retries: 10
  delay: 3
  when: pharos_resolver
