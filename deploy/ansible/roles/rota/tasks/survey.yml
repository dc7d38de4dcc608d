# Finds out what each machine has, and installs the package where that disturbs no cluster.

- name: Check that all hosts belong to one cluster's group
  ansible.builtin.assert:
    that: ansible_play_batch | difference(groups[rota_group]) == []
    fail_msg: "This run has hosts outside the group {{ rota_group }}. Run the playbook for one cluster at a time, with --limit."
    quiet: true
  run_once: true

# Debian's /etc/hosts gives the machine's own name a loopback address. In that case, the DNS has the real address.
- name: Look up the IP addresses of a host name # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    for source in '' --service=dns; do
      getent $source ahosts {{ rota_address | quote }} | cut -d ' ' -f 1 | sort -u | grep -v -e '^127[.]' -e '^::1$' && break
    done
    true
  register: rota_lookup
  when: rota_address is not search('^[0-9.]+$|:')
  check_mode: false
  changed_when: false

# With another data directory, the role would miss a cluster's data, and create a second cluster.
# A draft would take the place of its file in `rota reload --dry-run`.
- name: Look for files that the role cannot manage
  ansible.builtin.shell: |
    grep -Rls --include '*.yaml' --include '*.yml' '^[^#]*data_dir' /etc/rota
    find /etc/rota -name '*.draft.tmp' 2>/dev/null
    true
  register: rota_obstacles
  check_mode: false
  changed_when: false

- name: Check that the role can manage this installation
  ansible.builtin.assert:
    that:
      - rota_obstacles.stdout == ''
      - (rota_config_text ~ '\n' ~ rota_node_text) is not search('(?m)^[^#\\n]*data_dir')
    fail_msg: >-
      The role supports neither node.data_dir nor drafts. Move the data to /var/lib/rota and remove that key,
      and delete each draft. Look at: {{ rota_obstacles.stdout_lines or [rota_config, 'rota_node'] }}
    quiet: true

- name: Look for a cluster's data # noqa: risky-shell-pipe
  # A member has its certificates. If it has lost them, its state still lists the nodes.
  ansible.builtin.shell: |
    for dir in /var/lib/private/rota /var/lib/rota; do
      if [ -e $dir/link ] || rota cluster snapshot inspect $dir/state.json -o json | grep -q '"nodes": *[1-9]'; then
        echo found
      fi
    done
  register: rota_data
  check_mode: false
  changed_when: false

- name: Remember which hosts have a cluster's data
  ansible.builtin.set_fact:
    rota_has_data: "{{ 'found' in rota_data.stdout_lines }}"

- name: Check that a new cluster cannot become a second cluster
  ansible.builtin.assert:
    that: rota_members | length > 0 or rota_unseen | length == 0
    fail_msg: >-
      This run has not seen {{ rota_unseen | join(', ') }}, where a cluster's data may be, so it creates no cluster.
      Run the playbook for all hosts of the group {{ rota_group }} at once.
    quiet: true
  run_once: true

- name: Check that the configuration includes node.yaml
  ansible.builtin.assert:
    that: rota_config_text is search('(?m)^[^#\\n]*(?<![\\w.-])node[.]yaml')
    fail_msg: "Add `include: node.yaml` to {{ rota_config }}, because the role writes each node's settings to that file."
    quiet: true
  run_once: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ rota_package }}"
    dest: "{{ rota_package_copy }}"
    mode: "0644"
  register: rota_copied
  check_mode: false
  changed_when: rota_copied is changed and not ansible_check_mode
  diff: false

- name: Compare the package with the installed version
  ansible.builtin.shell: |
    wanted=$(dpkg-deb --field {{ rota_package_copy }} Version) || exit
    case $(dpkg-query --show --showformat '${db:Status-Status} ${Version}' rota) in
    "installed $wanted") echo current ;;
    installed*) echo different ;;
    *) echo missing ;;
    esac
  register: rota_installed
  check_mode: false
  changed_when: false

- name: Delete the package that the preview has copied
  ansible.builtin.file:
    path: "{{ rota_package_copy }}"
    state: absent
  when: ansible_check_mode
  check_mode: false
  changed_when: false
  diff: false

- name: Install the package on new machines
  ansible.builtin.apt:
    deb: "{{ rota_package_copy }}"
  when:
    - not ansible_check_mode
    - rota_installed.stdout == 'missing' or (rota_installed.stdout == 'different' and not rota_has_data)
