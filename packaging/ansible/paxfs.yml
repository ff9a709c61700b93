# Sets up, extends and upgrades a paxfs cluster. docs/AUTOMATION.md has the inventory and the commands.
- name: Set up paxfs
  hosts: paxfs
  become: true
  gather_facts: false
  any_errors_fatal: true
  environment: &environment
    PATH: "{{ paxfs_prefix | default('/opt/paxfs') }}/sbin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
  vars:
    ansible_pipelining: true  # keeps the secrets out of temporary files on the hosts
    members: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('host.stdout', 'search', 'member')
                 | map(attribute='inventory_hostname') | list }}"
    statuses: "{{ members | map('extract', hostvars, ['status', 'stdout']) | map('from_json') | list }}"
    joins: "{{ members | length > 0 and inventory_hostname not in members }}"
  tasks:
    - name: Examine the host
      ansible.builtin.shell: |
        listed() { findmnt --fstab --mountpoint "$1" >/dev/null; }
        if listed /var/lib/paxfs && ! mountpoint -q /var/lib/paxfs ||
           { listed {{ paxfs_mount | quote }} && [ ! -e /var/lib/paxfs/config ]; }; then
          echo "/var/lib/paxfs is missing: mount its disk, or remove the outdated entry from /etc/fstab" >&2
          exit 1
        fi
        if command -v paxfsd >/dev/null && [ ! -e "$(cat /etc/paxfs-archive 2>/dev/null)/.paxfs-incomplete" ]; then
          echo installed
        fi
        if [ -e /var/lib/paxfs/members ]; then echo member; fi
        if [ -e /var/lib/paxfs/config ] && ! grep -qx joined=1 /var/lib/paxfs/config; then echo founder; fi
      register: host
      changed_when: false

    - name: Refuse to create a cluster by mistake
      ansible.builtin.assert:
        that: members | length > 0 or
              (paxfs_create | default(false) | bool and ansible_play_hosts | length == groups.paxfs | length)
        fail_msg: No host of this run is a member. Omit --limit; for a new cluster, add -e paxfs_create=true.
        quiet: true

    - name: Check the key  # no_log would hide a failed lookup
      ansible.builtin.assert: {that: paxfs_key | length == 64, quiet: true}

    - when: "'installed' not in host.stdout"  # an upgrade here would restart all daemons at the same time
      block: &install
        - name: Copy the package
          ansible.builtin.copy: {src: "{{ paxfs_package }}", mode: "644",
                                 dest: "/var/cache/paxfs.{{ 'tar.gz' if paxfs_package.endswith('gz') else 'deb' }}"}
          register: copied
        - name: Install the package
          ansible.builtin.apt: {deb: "{{ copied.dest }}"}
          when: copied.dest.endswith('deb')
        - name: Install the archive
          throttle: 1  # completing an interrupted installation restarts the daemon
          ansible.builtin.shell: |
            set -e
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            tar -xzf {{ copied.dest | quote }} -C "$folder"
            sh "$folder"/*/install {{ '--prefix ' + paxfs_prefix | quote if paxfs_prefix is defined else '' }}
          when: copied.dest.endswith('gz')

    - name: Create the cluster, or start a stopped member
      ansible.builtin.command:
        cmd: paxfs init --name {{ inventory_hostname }} --key-file - --cluster
             {% for name in groups.paxfs %}{{ name }}={{ hostvars[name].paxfs_address }}{{
             '' if loop.last else ',' }}{% endfor %}
        stdin: "{{ paxfs_key }}"
      when: not joins
      register: init
      changed_when: init.rc == 0 and 'nothing was changed' not in init.stdout
      failed_when: false  # no_log would hide the cause, so the next task reports it
      no_log: true

    - name: Report a failure of paxfs init
      ansible.builtin.fail: {msg: "{{ init.stderr or init.msg }}"}
      when: not joins and init.rc != 0

    - name: Wait for a quorum
      ansible.builtin.command: paxfs status --json
      when: not joins
      register: status
      until: (status.stdout | from_json).participating | default(false)
      retries: &retries "{{ paxfs_wait | default(300) | int // 5 }}"
      changed_when: false
      failed_when: not (status.stdout | from_json).participating | default(false)

    - name: Refuse members of different clusters
      ansible.builtin.fail: {msg: The hosts are in different clusters. Run paxfs status on each.}
      when: statuses | map(attribute='cluster_id') | unique | length > 1

    - when: joins
      throttle: 1
      vars:
        replaces: "{{ inventory_hostname in statuses[0].members | map(attribute='name') }}"
      block:
        - name: Refuse a host that could not join
          ansible.builtin.fail: {msg: "paxfs init has run on this host. Run paxfs stop, and move /var/lib/paxfs aside."}
          when: "'founder' in host.stdout"

        - name: Refuse to replace a member by mistake
          ansible.builtin.fail:
            msg: This member has no state. If that is lost permanently, add -e paxfs_replace={{ inventory_hostname }}.
          when: replaces and inventory_hostname not in (paxfs_replace | default('')).split(',')

        - name: Invite the host
          ansible.builtin.command:
            cmd: paxfs member {{ 'replace ' + inventory_hostname if replaces else 'add' }} {{ inventory_hostname }}
                 --json
          delegate_to: "{{ members[0] }}"
          register: invitation
          failed_when: false
          no_log: true

        - name: Join the cluster
          ansible.builtin.command:
            cmd: paxfs join --listen {{ paxfs_address }} --token-file -
            stdin: "{{ (invitation.stdout | from_json).token }}"
          when: invitation.rc == 0
          register: join
          failed_when: false
          no_log: true

        - name: Report a failure to join
          ansible.builtin.fail: {msg: "{{ join.stderr | default(invitation.stderr) }}"}
          when: invitation.rc != 0 or join.rc != 0

    - name: Mount the filesystem, also at each boot
      ansible.builtin.command: paxfs mount {{ paxfs_mount | quote }} --update-fstab
      register: mount
      changed_when: "'is already mounted' not in mount.stdout or 'already has' not in mount.stdout"

    - &wait
      name: Wait until the host works
      ansible.builtin.command: paxfs status --wait 5
      register: health
      until: health.rc in [0, 1]  # 1 is degraded, as with an overdue backup
      retries: *retries
      delay: 0
      changed_when: false
      failed_when: health.rc not in [0, 1]

    - name: Schedule snapshots
      ansible.builtin.command: paxfs snapshot schedule {{ paxfs_snapshots }} --json
      run_once: true
      register: schedule
      changed_when: schedule.rc == 0 and (schedule.stdout | from_json).changed

- name: Upgrade and reboot one host at a time
  hosts: paxfs
  tags: [never, upgrade]
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  environment: *environment
  vars:
    ansible_pipelining: true
    quorum: "{{ (status.stdout | from_json).membership }}"
    is_complete: "{{ status.rc in [0, 1] and quorum.voters_up == quorum.voters and quorum.can_lose > 0
                     and 'member_not_working' not in status.stdout }}"
  tasks:
    - name: Require that all voters work, and that one may fail  # the installed version may lack --can-stop
      ansible.builtin.command: paxfs status --json
      register: status
      until: is_complete
      retries: *retries
      changed_when: false
      failed_when: not is_complete

    - block: *install

    - name: Wait until the other hosts can spare this one
      ansible.builtin.command: paxfs status --can-stop --wait {{ paxfs_wait | default(300) }}
      changed_when: false

    - name: Reboot
      ansible.builtin.reboot:

    - *wait
