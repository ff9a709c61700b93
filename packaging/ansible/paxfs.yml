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
    member_name: "{{ paxfs_name | default(inventory_hostname) }}"
    is_arbiter: "{{ paxfs_arbiter | default(false) | bool }}"
    addresses: --listen {{ paxfs_address }} {{ '--advertise ' ~ paxfs_advertise if paxfs_advertise is defined else '' }}
    members: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('host.stdout_lines', 'contains', 'member')
                 | map(attribute='inventory_hostname') | list }}"
    joins: "{{ (members | length > 0 or is_arbiter) and inventory_hostname not in members }}"
    started: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('status.stdout', 'defined')
                 | map(attribute='inventory_hostname') | list }}"
    statuses: "{{ started | map('extract', hostvars, ['status', 'stdout']) | map('from_json') | list }}"
    # This host changes the cluster, which an arbiter cannot do.
    manager: "{{ started | map('extract', hostvars) | rejectattr('host.stdout_lines', 'contains', 'arbiter')
                 | map(attribute='inventory_hostname') | first | default('') }}"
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
        if grep -qsx arbiter=1 /var/lib/paxfs/config; then echo arbiter; fi
        has_type() { findmnt --mountpoint {{ paxfs_mount | quote }} --types "$@" >/dev/null; }
        if ! has_type fuse.paxfs && ! { has_type autofs && has_type paxfs,fuse.paxfs --fstab; } &&
           ls -A {{ paxfs_mount | quote }}/ 2>/dev/null | grep -qvxF PAXFS-IS-NOT-MOUNTED-HERE; then
          echo occupied
        fi
        grep -s ^name= /var/lib/paxfs/config || true
      register: host
      changed_when: false

    - name: Compare the member with the inventory
      vars:
        stored_name: "{{ host.stdout_lines[-1] | replace('name=', '') }}"
        stored_arbiter: "{{ 'arbiter' in host.stdout_lines }}"
      ansible.builtin.fail:
        msg: This host is already a member, with another name or role. In the inventory, give {{ inventory_hostname }}
             the variables paxfs_name={{ stored_name }} paxfs_arbiter={{ stored_arbiter | lower }}
      when: inventory_hostname in members and (stored_name != member_name | string or stored_arbiter != is_arbiter)

    - name: Refuse to mount over files
      ansible.builtin.fail:
        msg: "{{ paxfs_mount }} is not empty, and the mount would hide its files. Move them to another directory,
              repeat the playbook, and then copy them into the mount."
      when: not is_arbiter and 'occupied' in host.stdout_lines

    - name: Require the advertised port  # init and join have different defaults
      ansible.builtin.fail: {msg: "paxfs_advertise has no port. Write it as ADDRESS:PORT."}
      when: paxfs_advertise is defined and paxfs_advertise is not search(':[0-9]+$')

    - name: Require distinct names  # a replacement would remove the member of the other host
      vars:
        names: "{% for name in groups.paxfs %}{{ hostvars[name].paxfs_name | default(name) }} {% endfor %}"
      ansible.builtin.fail: {msg: "Two hosts have the same member name. Give each its own paxfs_name."}
      when: names.split() | unique | length != groups.paxfs | length

    - name: Refuse to create a cluster by mistake
      ansible.builtin.assert:
        that: members | length > 0 or
              (paxfs_create | default(false) | bool and ansible_play_hosts | length == groups.paxfs | length)
        fail_msg: No host of this run is a member. Omit --limit; for a new cluster, add -e paxfs_create=true.
        quiet: true

    - name: Check the key  # no_log would hide a failed lookup
      ansible.builtin.assert: {that: paxfs_key | length == 64, quiet: true}

    - when: "'installed' not in host.stdout_lines"  # an upgrade here would restart all daemons at the same time
      vars: {next_step: start}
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
            PAXFS_NEXT={{ next_step }} sh "$folder"/*/install \
              {{ '--prefix ' + paxfs_prefix | quote if paxfs_prefix is defined else '' }} \
              {{ '--replace-package' if replaces_package | default(false) | bool else '' }}
          when: copied.dest.endswith('gz')

    - name: Create the cluster, or start a stopped member
      ansible.builtin.command:
        # An arbiter is no founder, but is in a member's list. On a member, --listen could change the address.
        cmd: paxfs init --name {{ member_name }} --key-file -
             {{ addresses if paxfs_advertise is defined and inventory_hostname not in members else '' }} --cluster
             {% for name in groups.paxfs
                if inventory_hostname in members or not hostvars[name].paxfs_arbiter | default(false) | bool %}{{
             hostvars[name].paxfs_name | default(name) }}={{
             hostvars[name].paxfs_advertise | default(hostvars[name].paxfs_address) }}{{
             '' if loop.last else ',' }}{% endfor %}
        stdin: "{{ paxfs_key }}"
      when: not joins
      register: init
      changed_when: init.rc == 0 and 'nothing was changed' not in init.stdout
      failed_when: false  # no_log would hide the cause, so the next task reports it
      no_log: true

    - name: Report a failure of paxfs init
      ansible.builtin.fail:
        msg: "{{ 'This host is a member, so first compare the inventory with paxfs member ls. ' ~
                 (init.stderr or init.msg) | regex_replace('; if you no longer need it.*', '')
                 if inventory_hostname in members else init.stderr or init.msg }}"
      when: not joins and init.rc != 0

    - name: Show the warnings of paxfs init
      vars:
        lines: "{{ init.stderr_lines + init.stdout_lines | select('match', 'WARNING') | list }}"
      ansible.builtin.debug: {msg: "{{ lines }}"}
      when: not joins and lines | length > 0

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
        previous: "{{ statuses[0].members | selectattr('name', 'eq', member_name | string) | list }}"
        replaces: "{{ previous | length > 0 }}"
      block:
        - name: Require a member that can invite
          ansible.builtin.fail: {msg: No member of this run stores the files. Include one in the inventory and --limit.}
          when: not manager

        - name: Refuse a host that could not join
          ansible.builtin.fail: {msg: "paxfs init has run on this host. Run paxfs stop, and move /var/lib/paxfs aside."}
          when: "'founder' in host.stdout_lines"

        - name: Refuse to replace a member by mistake
          ansible.builtin.fail:
            msg: This member has no state. If that is lost permanently, add -e paxfs_replace={{ inventory_hostname }}.
          when: replaces and inventory_hostname not in (paxfs_replace | default('')).split(',')

        - name: Refuse to change the role of a member
          ansible.builtin.fail:
            msg: A replaced member keeps its role. In the inventory, set paxfs_arbiter={{ (not is_arbiter) | lower }}.
          when: replaces and previous[0].arbiter | default(false) != is_arbiter

        - name: Wait for the feature level of arbiters  # a new cluster reaches it after it has formed
          ansible.builtin.command: paxfs status --json
          delegate_to: &manager "{{ manager or inventory_hostname }}"  # Ansible 2.19 needs one even for a skipped task
          when: is_arbiter
          register: cluster
          until: (cluster.stdout | from_json).membership.level | default(0) >= 8
          retries: *retries
          changed_when: false
          failed_when: false

        - name: Invite the host
          ansible.builtin.command:
            cmd: paxfs member {{ 'replace ' ~ member_name if replaces else 'add' }} {{ member_name }} --json
                 {{ '--arbiter' if is_arbiter and not replaces else '' }}
          delegate_to: *manager
          register: invitation
          failed_when: false
          no_log: true

        - name: Join the cluster
          ansible.builtin.command:
            cmd: paxfs join {{ addresses }} --token-file -
            stdin: "{{ (invitation.stdout | from_json).token }}"
          when: invitation.rc == 0
          register: join
          failed_when: false
          no_log: true

        - name: Report a failure to join
          ansible.builtin.fail: {msg: "{{ join.stderr | default(invitation.stderr) }}"}
          when: invitation.rc != 0 or join.rc != 0

    - &mount
      name: Mount the filesystem, also at each boot
      ansible.builtin.command:  # "defaults" drops the options that the inventory no longer has
        cmd: paxfs mount {{ paxfs_mount | quote }} --update-fstab
             {{ '-o defaults,' ~ paxfs_mount_options | quote if paxfs_mount_options | default('') else '' }}
      when: not is_arbiter
      register: mount
      changed_when: "'is already mounted' not in mount.stdout or 'already has' not in mount.stdout"

    - name: Show the warnings of paxfs join and paxfs mount
      vars:
        lines: "{{ join.stderr_lines | default([]) + join.stdout_lines | default([]) | select('match', 'WARNING') | list
                   + mount.stderr_lines | default([]) }}"
      ansible.builtin.debug: {msg: "{{ lines }}"}
      when: lines | length > 0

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
      when: inventory_hostname == manager
      register: schedule
      changed_when: schedule.rc == 0 and (schedule.stdout | from_json).changed

- name: Start the members whose package was removed  # no other host may stop while they are down
  hosts: paxfs
  tags: [never, upgrade]
  become: true
  gather_facts: false
  any_errors_fatal: true
  environment: *environment
  vars:
    ansible_pipelining: true
    next_step: start
    is_arbiter: "{{ 'arbiter' in installation.stdout_lines }}"
  tasks:
    - name: Examine the installation
      ansible.builtin.shell: |
        if ! command -v paxfsd >/dev/null && [ ! -e /var/lib/paxfs/config ]; then
          echo "This host is not a member. First run the playbook without --tags upgrade." >&2
          exit 1
        fi
        if ! command -v paxfsd >/dev/null ||
           { [ -e /var/lib/paxfs/was-removed ] && { paxfs status >/dev/null 2>&1; [ $? = 3 ]; }; }; then
          echo removed
        elif [ -f /usr/sbin/paxfsd ] && [ ! -L /usr/sbin/paxfsd ]; then
          echo package
        fi
        if grep -qsx arbiter=1 /var/lib/paxfs/config; then echo arbiter; fi
      register: installation
      changed_when: false

    - when: "'removed' in installation.stdout_lines"
      block:
        - block: *install
        - name: Start the daemon, also at each boot  # a purge has disabled it, and has removed its entry in /etc/fstab
          ansible.builtin.shell: systemctl enable paxfsd; paxfs start --state /var/lib/paxfs
        - *mount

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
    next_step: reboot  # which also replaces a daemon that refuses to restart
    replaces_package: "{{ 'package' in installation.stdout_lines and paxfs_package.endswith('gz') }}"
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

    - name: Wait until the other hosts can spare this one for the change to the archive
      ansible.builtin.shell: |
        if paxfs status --help | grep -q can-stop; then paxfs status --can-stop --wait {{ paxfs_wait | default(300) }}; fi
      when: replaces_package | bool
      changed_when: false

    - block: *install

    - name: Wait until the other hosts can spare this one
      ansible.builtin.command: paxfs status --can-stop --wait {{ paxfs_wait | default(300) }}
      changed_when: false

    - name: Reboot
      ansible.builtin.reboot:

    - *wait

- name: Check the hosts
  hosts: paxfs
  tags: [upgrade]  # without "never", it also follows the first play
  become: true
  gather_facts: false
  environment: *environment
  vars:
    ansible_pipelining: true
  tasks:
    - name: Run paxfs doctor
      ansible.builtin.command: paxfs doctor
      register: doctor
      changed_when: false
      failed_when: false

    - name: Show the report of paxfs doctor  # all of it, because a passed check can have advice too
      ansible.builtin.debug: {msg: "{{ doctor.stdout_lines + doctor.stderr_lines }}"}
